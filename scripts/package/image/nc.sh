#!/bin/sh
# Runs OpenBSD's nc like the one of Alpine's BusyBox. Debian's BusyBox has neither -z, -v nor -u.

# Only BusyBox can run a program for a connection (-e), or open a file (-f).
for nc_argument; do
  case $nc_argument in -e | -f) exec busybox nc "$@" ;; esac
done
# Without -N, `echo PING | nc HOST PORT` would never end if the server waits for more.
exec nc.openbsd -N "$@"
