#!/bin/sh
# Runs GNU Wget like the wget of Alpine's BusyBox. Debian's BusyBox crashes on -T.

# GNU's --spider sends HEAD, which the agent's API and many health endpoints refuse. BusyBox sends GET.
wget_discard=
for wget_argument; do
  shift
  case $wget_argument in
    --spider) wget_discard=--output-document=/dev/null ;;
    *) set -- "$@" "$wget_argument" ;;
  esac
done

# BusyBox tries once, and exits with 1 after any failure. A script check is then warning; GNU's codes mean critical.
trap 'kill $!; exit 143' HUP INT TERM
# A background command would not inherit the standard input.
{ wget.gnu --tries=1 --no-hsts "$@" $wget_discard <&9 & } 9<&0
wait $! || exit 1
