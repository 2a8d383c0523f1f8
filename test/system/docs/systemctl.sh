#!/bin/sh
# Replaces systemctl on a machine without systemd: starts the packaged unit's command as the unit's user.
set -eu
unit=/usr/lib/systemd/system/consul.service
log=/var/log/consul.log

setting() { sed -n "s/^$1=//p" $unit; }

stop() {
  pid=$(cat /run/consul.pid)
  /bin/kill -s "$(setting "$1")" "$pid"
  while kill -0 "$pid" 2>/dev/null; do sleep 0.1; done
}

case "$*" in
  'enable --now consul' | 'start consul') ;;
  'restart consul') stop RestartKillSignal ;;
  'disable --now consul' | 'stop consul') stop KillSignal; exit ;;
  'reload consul') kill -HUP "$(cat /run/consul.pid)"; exit ;;
  *) exec /usr/bin/systemctl "$@" ;;
esac

eval "$(setting Environment)"
PROCONSUL_ARGS=''
export PROCONSUL_ARGS
eval "set -- $(setting ExecStart)"
: >$log
env -i -C / PATH="$PATH" setsid setpriv --reuid="$(setting User)" --regid="$(setting Group)" --clear-groups "$@" </dev/null >>$log 2>&1 &
echo $! >/run/consul.pid

# The unit has Type=notify, and the agent notifies systemd when it has joined, or at once if it has nobody to join.
ready='Consul agent running'
if grep -qs '^retry_join *=.*"' /etc/consul.d/*.hcl; then ready='(LAN) joined'; fi
until grep -q "$ready" $log; do
  kill -0 $! 2>/dev/null || { cat $log >&2; exit 1; }
  sleep 0.1
done
