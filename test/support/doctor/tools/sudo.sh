#!/bin/sh
# Replaces sudo. The caller is root already, and keeps its environment.
user=root
while :; do
  case $1 in
    -u) user=$2; shift ;;
    -*) ;;
    *) break ;;
  esac
  shift
done
exec setpriv --reuid="$user" --regid="$user" --clear-groups env "$@"
