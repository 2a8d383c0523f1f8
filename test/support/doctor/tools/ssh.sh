#!/bin/sh
# Replaces ssh. A machine cannot enter another's namespaces, so it asks that one's sshd.sh through named pipes.
while [ "${1#-}" != "$1" ]; do shift; done
host=${1#*@}
shift
name=$(awk -v host="$host" '$1 == host || $2 == host { print $2; exit }' /etc/hosts)
[ -p "/run/site/$name.ssh" ] || { echo "ssh: Could not resolve hostname $host" >&2; exit 255; }

session=$(mktemp -d /run/site/session.XXXXXX)
printf '%s\n' "$*" >"$session/command"
mkfifo "$session/in" "$session/out" "$session/err" "$session/status"
echo "$session" >"/run/site/$name.ssh"
exec 3<&0
cat <&3 >"$session/in" 2>/dev/null &
input=$!
cat "$session/err" >&2 &
errors=$!
cat "$session/out"
wait $errors
read -r status <"$session/status"
kill $input 2>/dev/null
rm -r "$session"
exit "$status"
