#!/usr/bin/dumb-init /bin/sh
# Runs the container's command. Agents are configured by the same environment variables as in Consul's image.
set -ef

fail() {
  echo "docker-entrypoint.sh: $1" >&2
  exit 1
}

# Prints a flag with the first IPv4 address of an interface: FLAG VARIABLE INTERFACE.
address_flag() {
  [ -e "/sys/class/net/$3" ] || fail "$2: interface '$3' not found (available: $(ls /sys/class/net | xargs))"
  found=$(ip -o -4 addr show dev "$3" | awk '{ sub("/.*", "", $4); print $4 }')
  [ -n "$found" ] || fail "$2: the interface '$3' has no IPv4 address"
  first=${found%%[!0-9.]*}
  [ "$found" = "$first" ] && several= || several=' (the first of several addresses)'
  echo "==> $2: $3 has $first$several" >&2
  echo "$1=$first"
}

# Prints the agent's groups with commas: GID, and those that the container was given (`--group-add`, or a pod's
# `supplementalGroups` and `fsGroup`). The engine also adds those that root has in /etc/group, which are left out.
agent_groups() {
  of_root=" 0 $(id -G root 2>/dev/null || true) "
  printf %s "$1"
  for group in $(id -G); do
    case "$of_root$1 " in *" $group "*) ;; *) printf ,%s "$group" ;; esac
  done
}

# Runs a command with the agent's rights. Root writes nothing in the agent's directories, where any name may be a link.
as_agent() {
  if [ -n "$as_user" ]; then capsh $as_user --shell=/bin/sh -- -c 'exec "$@"' sh "$@"; else "$@"; fi
}

# Whether a link that root has not made is on the way to $1. $2 counts the links that were followed.
has_users_link() (
  case $1 in / | // | .) exit 1 ;; esac
  parent=$(dirname -- "$1")
  if has_users_link "$parent" "$2"; then exit 0; fi
  [ -L "$1" ] || exit 1
  [ "$(stat -c %u -- "$1")" = 0 ] && [ "${#2}" -lt 40 ] || exit 0
  target=$(readlink -- "$1")
  case $target in /*) ;; *) target=$parent/$target ;; esac
  has_users_link "$target" "x$2"
)

write_local_config() {
  write='printf "%s\n" "$CONSUL_LOCAL_CONFIG" >"$0"'
  # A command that stays root, such as a shell, may share its volume with an agent.
  if [ -z "$as_user" ] && [ "$(id -u)" = 0 ] && has_users_link "$config/local.json"; then return 1; fi
  # Root may have written the file in an earlier start.
  if as_agent sh -c "$write || { rm -f \"\$0\" && $write; }" "$config/local.json"; then return; fi
  # The agent cannot replace a mount point, or a file in a directory that has stayed root's.
  [ "$(stat -L -c %u "$config")" = 0 ] || grep -qF " $config/local.json " /proc/self/mountinfo || return 1
  ! has_users_link "$config/local.json" && sh -c "$write" "$config/local.json"
}

# Converts a Consul server's data directory within its volume. Renaming Consul's `raft` commits the conversion: until
# then Consul can still start here, and afterwards the next start completes whatever a crash has interrupted.
migrate_data() {
  if [ -e "$data/raft/raft.db" ] || [ -e "$data/raft/wal" ]; then
    if [ "$PROCONSUL_MIGRATE_DATA" != true ]; then
      echo "==> $data has a Consul server's data. Set PROCONSUL_MIGRATE_DATA=true to convert it there." >&2
      return
    fi
    for earlier in "$data/proconsul" "$data/raft.consul"; do
      [ ! -e "$earlier" ] || fail "PROCONSUL_MIGRATE_DATA: Consul has run since an earlier conversion: move $earlier away"
    done
    as_agent rm -rf "$data/proconsul.partial"
    as_agent consul migrate data -nested "$data" "$data/proconsul.partial" >/dev/null
    as_agent mv "$data/raft" "$data/raft.consul"
    echo "==> Converted Consul's data into $data/proconsul. Its own Raft data is kept in $data/raft.consul." >&2
  fi
  if [ -d "$data/raft.consul" ] && [ ! -e "$data/raft" ]; then
    [ -d "$data/proconsul" ] || as_agent mv "$data/proconsul.partial" "$data/proconsul"
    # Consul needs a directory of this name. Without the file it would start as the same voter, with an empty log.
    echo "This server's data is in the directory proconsul. Consul must not start here." |
      as_agent tee "$data/raft" >/dev/null
    as_agent sync "$data"
  fi
}

data=${CONSUL_DATA_DIR:-/consul/data}
config=${CONSUL_CONFIG_DIR:-/consul/config}
for dir in "$data" "$config"; do has_users_link "$dir" || mkdir -p "$dir" 2>/dev/null || true; done
# A volume that the image of Proconsul 0.5.0 or earlier has initialized is sticky, which breaks linked files.
if [ "$(stat -c %a:%u:%g /consul/config 2>/dev/null)" = 1777:100:1000 ]; then
  chmod -t /consul/config 2>/dev/null || true
fi

case "$1" in
  -h | -help | --help | -v | -version | --version | -autocomplete-*) set -- consul "$@" ;;
  -*) set -- agent "$@" ;;
esac

case "$1" in
  agent)
    shift
    if [ -z "$CONSUL_BIND" ] && [ -n "$CONSUL_BIND_INTERFACE" ]; then
      CONSUL_BIND=$(address_flag -bind CONSUL_BIND_INTERFACE "$CONSUL_BIND_INTERFACE")
    fi
    if [ -z "$CONSUL_CLIENT" ] && [ -n "$CONSUL_CLIENT_INTERFACE" ]; then
      CONSUL_CLIENT=$(address_flag -client CONSUL_CLIENT_INTERFACE "$CONSUL_CLIENT_INTERFACE")
    fi
    # Both may hold several flags.
    set -- consul agent "-data-dir=$data" "-config-dir=$config" $CONSUL_BIND $CONSUL_CLIENT "$@"
    ;;
  @COMMANDS@) set -- consul "$@" ;;
esac

# Agents do not need to be root. `consul containers` does, as the owner of the engine's socket, whose group varies.
as_user=
if [ "$1" = consul ] && [ "$2" != containers ] && [ -z "${CONSUL_DISABLE_PERM_MGMT+x}" ] && [ "$(id -u)" = 0 ]; then
  uid=${CONSUL_UID:-$(id -u consul)}
  gid=${CONSUL_GID:-$(id -g consul)}
  case "$uid:$gid" in
    *[!0-9:]*) fail "CONSUL_UID and CONSUL_GID must be numbers, not '$uid' and '$gid'" ;;
  esac
  as_user="--gid=$gid --groups=$(agent_groups "$gid") --uid=$uid"
  if error=$(capsh $as_user --shell=/bin/true -- 2>&1); then
    for dir in "$data" "$config"; do
      # chown fails on read-only mounts, which is harmless.
      has_users_link "$dir" || [ "$(stat -c %u "$dir")" = "$uid" ] || chown "$uid:$gid" "$dir" || true
    done
    export HOME=/home/consul
  else
    as_user=
    echo "==> Running as root: the container lacks the capabilities to switch to user $uid:$gid." >&2
    echo "    To avoid this, start the container as that user. ($error)" >&2
  fi
fi

# The Helm chart passes `consul agent` itself, and names the data directory in a file.
if [ "$1 $2" = 'consul agent' ]; then
  /usr/libexec/bitnami-warning.sh "$config" "$data" "$@"
  migrate_data
  if [ -f "$data/raft" ]; then set -- "$@" "-data-dir=$data/proconsul"; fi
fi

if [ -n "$CONSUL_LOCAL_CONFIG" ]; then
  error=$(printf %s "$CONSUL_LOCAL_CONFIG" | jq empty 2>&1) || fail "CONSUL_LOCAL_CONFIG is not JSON: ${error#*: }"
  if ! write_local_config 2>/dev/null; then
    fail "CONSUL_LOCAL_CONFIG cannot be written to $config/local.json: mount a volume or a tmpfs there"
  fi
fi

if [ -n "$as_user" ]; then
  if [ -n "${CONSUL_ALLOW_PRIVILEGED_PORTS+x}" ]; then
    as_user="--keep=1 $as_user --inh=cap_net_bind_service --addamb=cap_net_bind_service"
    capsh $as_user --shell=/bin/true -- 2>/dev/null ||
      fail 'CONSUL_ALLOW_PRIVILEGED_PORTS: this container lacks the capability NET_BIND_SERVICE'
  fi
  shift
  set -- capsh $as_user --shell=/bin/consul -- "$@"
fi

exec "$@"
