#!/bin/sh
# Runs the commands that ssh.sh sends to this machine.
exec 3<>"/run/site/$(hostname).ssh"
while read -r session <&3; do
  {
    login bash "$session/command" <"$session/in" >"$session/out" 2>"$session/err"
    echo $? >"$session/status"
  } 3<&- &
done
