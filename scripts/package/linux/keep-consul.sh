# Keeps an installed Consul as it is until the take-over. The removal of Consul's package stops and disables the
# service, and deletes its executable, its unit, and with rpm its user and configuration. `preserve` runs before that,
# and `restore` after it. `give_back` follows the removal of this package, or an installation that failed.

hold=/run/systemd/system/consul.service.d/proconsul-hold.conf
watcher=proconsul-installation

# May run more than once in an installation. $1 is the process ID of the package manager, if one runs.
preserve() {
  make_state
  save_files $state/files $unit /lib/systemd/system/consul.service
  if is_unpacked; then return; fi
  agent_services >>$state/services
  save_command
  save_links /etc/consul.d /opt/consul /var/lib/consul /etc/consul.d/*
  save_files $state/files /etc/consul.d/*.hcl /etc/consul.d/*.json /etc/consul.d/*.env /etc/default/consul
  save_files $state/replaced $shared_paths
  # `systemctl disable` deletes these: the enablement, aliases, and the link of a linked unit.
  find /etc/systemd/system/ -lname '*/consul.service' -printf '%p\t%l\n' >>$state/links 2>/dev/null || true
  if getent passwd consul >/dev/null; then
    echo "$(getent passwd consul):$(id -gn consul):$(id -Gn consul | tr ' ' ,)" >$state/user
  fi
  if has_systemd && [ -e $saved_command ]; then hold_service "$1"; fi
}

# Copies the regular files among the arguments below the directory $1. cp 9.1 looks for their parents in the working
# directory, which is the operator's when apt runs `config`.
save_files() {
  tree=$1
  shift
  mkdir -p "$tree"
  for file; do
    if [ -f "$file" ] && [ ! -L "$file" ]; then (cd / && cp -a --parents "$file" "$tree"); fi
  done
}

# A package manager deletes a symbolic link that stands in for one of the package's directories.
# The agent's user may create links in /etc/consul.d, and must not be able to add a line of its own to the list.
save_links() {
  find "$@" -maxdepth 0 -type l ! -name "*$newline*" ! -lname "*$newline*" -printf '%p\t%l\n' \
    >>$state/links 2>/dev/null || true
}

save_command() {
  if exists $command; then
    rm -f $saved_command
    copy_executable $command $saved_command
  elif [ ! -e $saved_command ] && has_systemd; then
    running=/proc/$(systemctl show --value --property=MainPID consul.service 2>/dev/null || true)/exe
    if [ "$(readlink "$running")" = "$command (deleted)" ]; then
      cp --dereference --preserve=all "$running" $saved_command.new
      mv $saved_command.new $saved_command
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
    service=$(sed -nE 's!.*:/system\.slice/(.*/)?([^/]+\.service)$!\2!p' "$process/cgroup" 2>/dev/null | head -n 1)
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
  if [ -s $state/services ] && [ -e $saved_command ] && ! is_proconsul $saved_command; then
    sort -u $state/services | while read -r service; do pin_service "$service"; done
  fi
  release_service
}

# Not as root, since the agent's user may own the file.
is_proconsul() {
  timeout 60 chroot --userspec=65534:65534 / "$1" version 2>/dev/null </dev/null | grep -q '^Proconsul'
}

pin_service() {
  install -d "/etc/systemd/system/$1.d"
  cat >"/etc/systemd/system/$1.d/$pin" <<END
# Made by the package proconsul. The service runs Consul until proconsul-take-over deletes this file.
[Service]
BindReadOnlyPaths=$saved_command:$command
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
  if [ -e $state/links ]; then
    while IFS=$tab read -r link target; do
      exists "$link" || { mkdir -p "${link%/*}" && ln -s "$target" "$link"; }
    done <$state/links
  fi
  put_back_files $state/files
}

put_back_files() {
  [ -d "$1" ] || return 0
  find "$1" -mindepth 1 ! -name "*$newline*" -printf '/%P\n' | while IFS= read -r path; do
    if exists "$path"; then
      continue
    elif [ -d "$1$path" ]; then
      mkdir "$path"
      chown --reference="$1$path" "$path"
      chmod --reference="$1$path" "$path"
    elif cmp -s "$1$path" "$path.rpmsave"; then
      mv "$path.rpmsave" "$path"
    else
      cp -a "$1$path" "$path"
    fi
  done
}

# Drops what only lasts for one installation.
forget() { rm -rf $state/files $state/links $state/user $state/services; }

give_back() {
  put_back
  put_back_files $state/replaced
  if ! exists $command; then
    if exists $saved_command; then mv $saved_command $command; fi
  elif cmp -s $saved_command $command; then
    rm $saved_command
  fi
  units_with $pin | while read -r service; do remove_drop_in "/etc/systemd/system/$service.d/$pin"; done
  release_service
  forget
  rm -rf $state/replaced
  rmdir $state 2>/dev/null || true
}
