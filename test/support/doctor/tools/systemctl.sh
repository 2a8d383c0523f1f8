#!/bin/sh
# Replaces systemctl for the unit `consul`. A failed agent is not restarted, and each start begins a new log.
set -eu
log=/var/log/consul.log
verb='' block=yes signal=TERM
for word; do
  case $word in
    --no-block) block='' ;;
    --signal=*) signal=${word#*=}; signal=${signal#SIG} ;;
    -* | consul | consul.service) ;;
    *) [ -z "$verb" ] || { echo "Unit $word not found." >&2; exit 5; }; verb=$word ;;
  esac
done
pid=$(cat /run/consul.pid 2>/dev/null || true)
runs() { [ -n "$pid" ] && kill -0 "$pid" 2>/dev/null; }
ends() { while runs; do sleep 0.05; done; }

stop() {
  runs || return 0
  kill "$pid"
  kill -CONT "$pid" 2>/dev/null || true
  ends
}

start() {
  ! runs || return 0
  : >$log
  env -i -C / PATH="$PATH" setsid setpriv --reuid=consul --regid=consul --clear-groups \
    /usr/bin/consul agent -config-dir=/etc/consul.d </dev/null >>$log 2>&1 &
  pid=$!
  echo $pid >/run/consul.pid
  [ -n "$block" ] || return 0
  # Like Type=notify, wait until the agent has joined. One that runs and cannot join gets 2 s.
  tries=900
  until grep -q '(LAN) joined' $log; do
    if ! runs || [ $tries = 0 ]; then
      grep -q 'agent running' $log && runs && return 0
      echo 'Job for consul.service failed:' >&2
      tail -n 5 $log >&2
      exit 1
    fi
    if [ $tries -gt 20 ] && grep -q 'agent running' $log; then tries=20; fi
    tries=$((tries - 1))
    sleep 0.1
  done
}

case $verb in
  start | enable) start ;;
  stop | disable) stop ;;
  restart) stop; start ;;
  reload) runs || { echo 'consul.service is not active, cannot reload.' >&2; exit 1; }; kill -HUP "$pid" ;;
  kill) if runs; then kill -"$signal" "$pid"; [ "$signal" != KILL ] || ends; fi ;;
  is-active | status) if runs; then echo active; else echo inactive; exit 3; fi ;;
  daemon-reload | reset-failed) ;;
  *) echo "Unknown command verb $verb." >&2; exit 1 ;;
esac
