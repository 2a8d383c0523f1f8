# Keeps an installed Consul as it is until the take-over. The removal of Consul's package stops and disables the
# service, and deletes its executable, its unit, and with rpm its user and configuration. `preserve` runs before that,
# and `restore` after it. `give_back` follows the removal of this package, or an installation that failed.

hold=/run/systemd/system/consul.service.d/proconsul-hold.conf
watcher=proconsul-installation
# See src/tools/as-user/program.ts.
proconsul_mark=PROCONSUL_ASIDE_
consul_mark=hashicorp/consul/command/agent

# May run more than once in an installation. $1 is the process ID of the package manager, if one runs.
preserve() {
  make_state
  save_files $state/files $unit /lib/systemd/system/consul.service
  if is_unpacked; then return; fi
  agent_services >>$state/services
  save_command
  # A package manager deletes a link that stands in for one of the package's directories or files.
  save_links $state/symlinks /etc/consul.d /opt/consul /var/lib/consul
  save_links $state/files /etc/consul.d/*
  save_files $state/files /etc/consul.d/*.hcl /etc/consul.d/*.json /etc/consul.d/*.env /etc/default/consul
  save_files $state/replaced $shared_paths
  # `systemctl disable` deletes these: the enablement, aliases, and the link of a linked unit.
  find /etc/systemd/system/ -lname '*/consul.service' ! -path "*$newline*" 2>/dev/null |
    while IFS= read -r link; do save_links $state/symlinks "$link"; done
  if getent passwd consul >/dev/null; then
    echo "$(getent passwd consul):$(id -gn consul):$(id -Gn consul | tr ' ' ,)" >$state/user
  fi
  if has_systemd && [ -e $saved_command ]; then hold_service "$1"; fi
}

# Copy the regular files, or the links, among the arguments below the directory $1.
save_files() {
  tree=$1
  shift
  for file; do
    if [ -f "$file" ] && [ ! -L "$file" ]; then save_below "$tree" "$file"; fi
  done
}
save_links() {
  tree=$1
  shift
  for file; do
    if [ -L "$file" ]; then save_below "$tree" "$file"; fi
  done
}

# The agent's user may delete a file meanwhile, which must not fail the installation.
save_below() {
  save_directory "$1" "$(dirname -- "$2")"
  save_entry "$2" "$1$2" || ! exists "$2" || { warn_of 'Could not save' "$2" && is_users_path "$2"; }
}

save_directory() (
  [ ! -d "$1$2" ] || exit 0
  if [ "$2" = / ]; then exec mkdir -p "$1"; fi
  save_directory "$1" "$(dirname -- "$2")"
  mkdir "$1$2"
  chown --reference="$2" "$1$2"
  chmod --reference="$2" "$1$2"
)

save_command() {
  if exists $command; then
    rm -f $saved_command
    copy_executable $command $saved_command
  elif [ ! -e $saved_command ] && has_systemd; then
    running=/proc/$(systemctl show --value --property=MainPID consul.service 2>/dev/null || true)/exe
    if [ "$(readlink "$running")" = "$command (deleted)" ]; then
      # In a mount namespace of its own, the agent's user can give any program that path.
      cp --dereference --preserve=all "$running" $state/running
      if [ -n "$(find $state/running -uid 0 ! -perm /6002)" ] && grep -qF $consul_mark $state/running; then
        mv $state/running $saved_command.new
        mv $saved_command.new $saved_command
      fi
      rm -f $state/running
    fi
  fi
}

# Prints the services that run an agent. Others, such as a `consul watch`, work with either executable.
agent_services() {
  if has_unit && ! is_our_unit; then echo consul.service; fi
  grep_services -lE '^ *ExecStart *=.*consul"? +(agent|\\$)' | units_of_files
  has_systemd || return 0
  # The unit may hide the command in a script, or be deleted already.
  for process in /proc/[0-9]*; do
    grep -qsxz agent "$process/cmdline" || continue
    [ "$process/exe" -ef $command ] || [ "$(readlink "$process/exe")" = "$command (deleted)" ] || continue
    # Below its own cgroup, a service may choose any name.
    in_slices='s!^[^/]*/system\.slice/([^/]+\.slice/)*([^/]+\.service)$!\2!p'
    service=$(sed -nE "/\.service\//d; $in_slices" "$process/cgroup" 2>/dev/null | head -n 1)
    [ -n "$service" ] || continue
    case $service:$(systemctl show --value --property=MainPID "$service") in
      *consul*:* | *:"${process#/proc/}") echo "$service" ;;
    esac
  done
}

# No script of the package is sure to run after this one, so a copy of it outlives the package manager and tidies up.
hold_service() {
  stop_watcher
  cp "$0" /run/$watcher
  systemd-run --quiet --collect --unit=$watcher /bin/sh /run/$watcher watch "$1" || return 0
  mkdir -p "${hold%/*}"
  printf '[Unit]\nRefuseManualStop=yes\n' >$hold
  reload_systemd
}

watch_installation() {
  if [ -n "$1" ]; then
    tail --pid="$1" --follow /dev/null
  else
    # Started by hand. If no installation has followed, all changes since are the operator's.
    sleep 600
    if exists $command; then forget; fi
  fi
  if is_unpacked; then release_service; else give_back; fi
  rm -f /run/$watcher
}

stop_watcher() {
  if [ -e /run/$watcher ]; then systemctl stop $watcher.service 2>/dev/null || true; fi
  rm -f /run/$watcher
}

release_service() {
  remove_drop_in $hold
  reload_systemd
}

restore() {
  stop_watcher
  put_back
  if [ -s $state/services ] && [ -e $saved_command ] && ! has_mark $saved_command $proconsul_mark; then
    sort -u $state/services | while read -r service; do pin_service "$service"; done
  fi
  # Release 0.6.0 mounted it read-only.
  find /etc/systemd/system/ -mindepth 2 -maxdepth 2 -name $pin -exec grep -q ^BindReadOnlyPaths= {} ';' \
    -exec sed -i s/^BindReadOnlyPaths=/BindPaths=/ {} + 2>/dev/null || true
  release_service
}

# The mount is not read-only, since the unit may run setcap on the file.
pin_service() {
  install -d "/etc/systemd/system/$1.d"
  cat >"/etc/systemd/system/$1.d/$pin" <<END
# Made by the package proconsul. The service runs Consul until proconsul-take-over deletes this file.
[Service]
BindPaths=$saved_command:$command
END
  chmod 644 "/etc/systemd/system/$1.d/$pin"
}

# Recreates what `preserve` saw and is now missing. It replaces nothing.
put_back() {
  unmask_service
  if [ -e $state/user ] && ! getent passwd consul >/dev/null; then
    IFS=: read -r _ _ uid gid comment home shell group groups <$state/user
    getent group "$gid" >/dev/null || groupadd --system --gid "$gid" "$group"
    useradd --system --non-unique --uid "$uid" --gid "$gid" --groups "$groups" --comment "$comment" \
      --home-dir "$home" --no-create-home --shell "$shell" consul
  fi
  put_back_files $state/symlinks
  put_back_files $state/files
}

put_back_files() {
  [ -d "$1" ] || return 0
  find "$1" -mindepth 1 ! -path "*$newline*" -printf '/%P\n' | while IFS= read -r path; do
    if exists "$path"; then
      continue
    elif [ -L "$1$path" ]; then
      place_entry "$1$path" "$path"
    elif [ -d "$1$path" ]; then
      # Only root may write the parents of the directories that are saved.
      mkdir "$path" && chown --reference="$1$path" "$path" && chmod --reference="$1$path" "$path"
    elif [ -f "$path.rpmsave" ] && [ ! -L "$path.rpmsave" ] && timeout 60 cmp -s "$1$path" "$path.rpmsave"; then
      beside "$path" mv --no-target-directory "$path.rpmsave" "$path"
    else
      place_entry "$1$path" "$path"
    fi || { warn_of 'Could not put back' "$path" && is_users_path "$path"; }
  done
}

# Drops what only lasts for one installation.
forget() { rm -rf $state/files $state/symlinks $state/links $state/user $state/services; }

give_back() {
  put_back
  put_back_files $state/replaced
  if ! exists $command; then
    if exists $saved_command; then mv $saved_command $command; fi
  elif cmp -s $saved_command $command; then
    rm $saved_command
  fi
  for file in /etc/systemd/system/*.d/"$pin"; do remove_drop_in "$file"; done
  release_service
  forget
  rm -rf $state/replaced
  rmdir $state 2>/dev/null || true
}
