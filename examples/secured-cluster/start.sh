#!/usr/bin/env bash
# Runs three servers and a client agent on loopback addresses, with TLS, gossip encryption and default deny, until Ctrl-C.
#
# Usage: start.sh [DIRECTORY]
#   DIRECTORY  a new or empty directory for keys, tokens, data and logs, which is kept. The default is a temporary one.
#   NET        the first three octets of the agents' addresses. The default is 127.0.0.
set -euo pipefail
umask 077

here=$(cd "$(dirname "$0")" && pwd)
net=${NET:-127.0.0}
servers=(server-1 server-2 server-3)
pids=()
temporary=

# Prefer the command of this checkout, and ignore the settings of any other cluster.
PATH=$here/../../bin:$PATH
for name in "${!CONSUL_@}"; do unset "$name"; done

fail() {
  echo "start.sh: $1" >&2
  exit 1
}

stop() {
  trap '' INT TERM HUP
  for pid in ${pids[@]+"${pids[@]}"}; do kill "$pid" 2>/dev/null || true; done
  wait
  if [ -n "$temporary" ]; then rm -rf "$temporary"; fi
}

address_of() {
  case $1 in
    server-*) echo "$net.1${1#server-}" ;;
    client-*) echo "$net.2${1#client-}" ;;
  esac
}

# Starts the agent $1, whose name begins with its role.
start_agent() {
  local node=$1 role=${1%-*} address
  address=$(address_of "$node")
  mkdir -p "$node/tls"
  (cd "$node/tls" && consul tls cert create "-$role" -additional-ipaddress="$address" \
    -ca=../../consul-agent-ca.pem -key=../../consul-agent-ca-key.pem >/dev/null)
  cp "$here/agent.hcl" "$here/$role.hcl" gossip.hcl "$node"
  cat >"$node/node.hcl" <<END
node_name      = "$node"
data_dir       = "$node/data"
pid_file       = "$node/pid"
bind_addr      = "$address"
client_addr    = "$address"
retry_join     = ["$net.11", "$net.12", "$net.13"]
retry_interval = "1s"
tls {
  defaults {
    cert_file = "$node/tls/dc1-$role-consul-0.pem"
    key_file  = "$node/tls/dc1-$role-consul-0-key.pem"
  }
}
END
  consul agent -config-dir="$node" >"$node.log" 2>&1 &
  pids+=($!)
}

# Repeats a command until it succeeds. Gives up after two minutes, or when an agent has exited.
retry() {
  local deadline=$((SECONDS + 120)) pid
  until "$@" 2>error.log; do
    for pid in "${pids[@]}"; do
      kill -0 "$pid" 2>/dev/null || fail "an agent has exited:"$'\n'"$(grep -E "^==>|ERROR" ./*-?.log | grep -vE "Starting Consul|Log data")"
    done
    [ "$SECONDS" -lt "$deadline" ] || fail "timed out: $*"$'\n'"$(cat error.log)"
    sleep 0.5
  done
  rm error.log
}

has_leader() { grep -q 'cluster leadership acquired' server-?.log; }
has_three_voters() { [ "$(consul operator raft list-peers | grep -cw true)" = 3 ]; }
knows_client() { consul catalog nodes -http-addr="https://$net.21:8501" | grep client-1 >/dev/null; }
secret() { awk '/^SecretID/ { print $2 }'; }
bootstrap() { consul acl bootstrap | secret >management.token; }

# Creates a token from the flags after $2, and makes it the token of type $2 on the agent $1.
give_token() {
  consul acl token create -description="$2 token of $1" "${@:3}" | secret >"$1.$2.token" &&
    consul acl set-agent-token -http-addr="https://$(address_of "$1"):8501" "$2" "@$1.$2.token" >/dev/null
}

[[ $net =~ ^127\.[0-9]+\.[0-9]+$ ]] || fail "NET must be the first three octets of a loopback address, such as 127.0.1"
trap stop EXIT
trap 'exit 0' INT TERM HUP
if [ $# -eq 0 ]; then temporary=$(mktemp -d); fi
directory=${1:-$temporary}
mkdir -p -- "$directory"
cd -- "$directory"
[ -z "$(ls -A)" ] || fail "$directory is not empty"

echo "Starting three servers and a client agent in $PWD" >&2
consul tls ca create >/dev/null
echo "encrypt = \"$(consul keygen)\"" >gossip.hcl
for node in "${servers[@]}" client-1; do start_agent "$node"; done

export CONSUL_HTTP_ADDR=https://$net.11:8501 CONSUL_CACERT=$PWD/consul-agent-ca.pem
retry has_leader
retry bootstrap
export CONSUL_HTTP_TOKEN_FILE=$PWD/management.token
for node in "${servers[@]}" client-1; do retry give_token "$node" agent -node-identity="$node:dc1"; done
retry give_token client-1 dns -templated-policy=builtin/dns
retry has_three_voters
retry knows_client

printf 'export %s=%q\n' \
  CONSUL_HTTP_ADDR "https://$net.21:8501" \
  CONSUL_GRPC_ADDR "https://$net.21:8503" \
  CONSUL_CACERT "$CONSUL_CACERT" \
  CONSUL_GRPC_CACERT "$CONSUL_CACERT" \
  CONSUL_HTTP_TOKEN_FILE "$CONSUL_HTTP_TOKEN_FILE" >./env
cat ./env
cat >&2 <<END
The cluster is ready. Paste the lines above into another terminal, or run: source $(printf %q "$PWD/env")
UI:  http://$net.21:8500/ui/ (log in with the token in management.token)
DNS: dig @$net.21 -p 8600 consul.service.consul
Press Ctrl-C to stop it.
END
wait
