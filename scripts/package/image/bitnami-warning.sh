#!/bin/sh
# Warns about settings for Bitnami's image of Consul, which this image ignores: CONFIG_DIR DATA_DIR AGENT_ARGUMENT...
# Fails if the agent would lose data that those settings were to keep. Values are never printed, since one is the gossip key.
set -f

# Exact names, because Kubernetes and Docker links inject others with the same prefix. Each has a variant with _FILE.
# CONSUL_BIND_INTERFACE and CONSUL_LOCAL_CONFIG work in both images.
names='AGENT_MODE SERVER_MODE BOOTSTRAP_EXPECT RETRY_JOIN RETRY_JOIN_ADDRESS RETRY_JOIN_WAN_ADDRESS
  NODE_NAME DATACENTER DOMAIN BIND_ADDR CLIENT_LAN_ADDRESS SERF_LAN_ADDRESS
  HTTP_PORT_NUMBER HTTPS_PORT_NUMBER DNS_PORT_NUMBER RPC_PORT_NUMBER SERF_LAN_PORT_NUMBER
  GOSSIP_ENCRYPTION GOSSIP_ENCRYPTION_KEY DISABLE_KEYRING_FILE DISABLE_HOST_NODE_ID ENABLE_UI UI RAFT_MULTIPLIER'

in_use=$1
data=$2
shift 2
case " $* " in *' -dev -client 0.0.0.0 ') is_default=true ;; *) is_default=false ;; esac
is_dev=false
previous=
for argument; do
  case $previous in -data-dir | --data-dir) argument=-data-dir=$argument ;; esac
  case $argument in
    -dev | --dev | -dev=true | --dev=true) is_dev=true ;;
    -data-dir=* | --data-dir=*) data=${argument#*=} ;;
    *) in_use="$in_use ${argument#*=}" ;;
  esac
  previous=$argument
done
$is_dev || in_use="$in_use $data"

variables=
for name in $(printf 'CONSUL_%s ' $names) $(printf 'CONSUL_%s_FILE ' $names BIND_INTERFACE LOCAL_CONFIG); do
  if eval "[ -n \"\$$name\" ]"; then variables="$variables $name"; fi
done

# The image has none of these, so each was mounted or copied in.
directories=
for directory in /bitnami /opt/bitnami /docker-entrypoint-initdb.d; do
  case " $in_use " in *" $directory"[/\ ]*) continue ;; esac
  if [ -e "$directory" ]; then directories="$directories $directory"; fi
done

[ -n "$variables$directories" ] || exit 0
exec >&2
echo "==> WARNING: This container has settings for Bitnami's image of Consul. This image IGNORES them."
[ -z "$variables" ] || echo "    Ignored variables:$variables"
[ -z "$directories" ] || echo "    Ignored volumes:$directories"
if $is_dev; then
  echo '    This agent runs in dev mode and KEEPS NO DATA: all of it is lost when the container stops.'
else
  case $directories in
    *' /bitnami'*) echo "    This agent KEEPS NO DATA in /bitnami, and reads none from there. Its data directory is $data." ;;
  esac
fi
echo "    Replace them with flags, as in \"From Bitnami's image\" in the manual (docs/guides/containers.md)."

refuse() {
  echo "==> Not starting: $1"
  exit 1
}
case "$is_default:$directories $variables " in
  true:*' /bitnami '* | true:*_BOOTSTRAP_EXPECT* | true:*_RETRY_JOIN* | true:*_MODE*)
    refuse "the image's default command runs a dev agent. Give a command, such as \"agent -dev -client=0.0.0.0\"."
    ;;
  false:*' /bitnami '*)
    if ! $is_dev && [ -d /bitnami/consul/raft ] && [ ! -e "$data/raft" ]; then
      refuse "/bitnami/consul has a server's data. Set CONSUL_DATA_DIR=/bitnami/consul, or remove that volume."
    fi
    ;;
esac
