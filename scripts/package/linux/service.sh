# Sets up Proconsul's user, unit and configuration where the machine has none, and takes its service out again.
# Nothing here starts or restarts an agent: the operator decides when a node joins its cluster or goes down.

# A copy of the unit that the package installed. The package does not own the unit, or it would replace another.
our_unit=$state/consul.service
settings=/etc/default/proconsul
sync_service=consul-containers.service

is_our_unit() { [ ! -L $unit ] && cmp -s $our_unit $unit; }

# A mask is no unit. systemd generates one from an init script, unless a file of that name exists.
has_unit() {
  for dir in $unit_dirs; do
    if exists "$dir/consul.service" && [ "$(readlink "$dir/consul.service")" != /dev/null ]; then return; fi
  done
  [ -L $unit ] || has_init_script
}

configure() {
  restore
  create_user
  if [ -z "$(units_with $pin)" ] && is_our_unit || ! has_unit; then
    make_state
    install -D -m 644 $templates/consul.service $unit
    cp $templates/consul.service $our_unit
  fi
  # Another agent may read /etc/consul.d too, and would get our data_dir.
  if is_our_unit && [ ! -s $state/services ]; then create_directories "$1"; fi
  forget
  reload_systemd
  # Its instances stay registered meanwhile.
  if has_systemd; then systemctl try-restart $sync_service || true; fi
  if old=$(proconsul-take-over --find); then set_stale_settings_aside; else old= && resume_take_over; fi
  # Release 0.6.0 left the data of its take-overs unguarded. The command reports its own failures.
  if [ -n "$(units_with $take_over)" ]; then proconsul-take-over --guard || true; fi
  advise "$old"
}

create_user() {
  getent group consul >/dev/null || groupadd --system consul
  if getent passwd consul >/dev/null; then return; fi
  useradd --system --gid consul --home-dir /opt/consul --no-create-home --shell /usr/sbin/nologin consul
  # The removal of a Consul package may have deleted the user.
  for dir in /etc/consul.d /opt/consul /var/lib/proconsul; do
    [ -d $dir ] || continue
    # Processes of the deleted user may still run, and swap a directory for a link. -execdir needs a safe PATH.
    PATH=/usr/bin:/bin find $dir/ -mindepth 1 '(' -nouser -o -nogroup ')' -execdir chown -h consul:consul {} +
    (cd $dir && find . -maxdepth 0 '(' -nouser -o -nogroup ')' -exec chown consul:consul {} +)
  done
}

# $1 is `first` or `upgrade`.
create_directories() {
  exists /opt/consul || install -d -m 750 -o consul -g consul /opt/consul
  if ! exists /etc/consul.d; then
    install -d -o consul -g consul /etc/consul.d
    create_configuration
  elif [ "$1" = first ] && is_unconfigured; then
    # Not in an upgrade, where an empty directory may be the mount point of a volume that is not mounted.
    create_configuration || echo "Could not set up /etc/consul.d/consul.hcl. See $templates/consul.hcl" >&2
  fi
}

# Fails unless /etc/consul.d can be listed and has no configuration file. The slash makes find follow a link.
is_unconfigured() {
  found=$(find /etc/consul.d/ -mindepth 1 -maxdepth 1 '(' -name '*.hcl' -o -name '*.json' ')' 2>/dev/null) &&
    [ -z "$found" ]
}

create_configuration() {
  ! exists /etc/consul.d/consul.hcl || return 1
  make_state
  install -m 640 -g consul $templates/consul.hcl $state/consul.hcl
  place_entry $state/consul.hcl /etc/consul.d/consul.hcl && created=0 || created=1
  rm $state/consul.hcl
  return $created
}

# If Consul has run since the last migration, Proconsul's data is stale. The operator may have added to the files.
set_stale_settings_aside() {
  rm -rf $state/taken-over $state/taken-over-commands
  [ -e $settings ] || return 0
  for file in $settings /etc/systemd/system/*.d/"$take_over"; do
    [ -e "$file" ] || continue
    mv --backup=numbered --no-target-directory "$file" "$file.stale"
    echo "Consul has run since the last migration. Moved $file to $file.stale"
  done
  reload_systemd
}

# The package was removed after a take-over, and Consul has not run since, so it is Consul's data that is stale.
resume_take_over() {
  [ -d $state/taken-over ] && [ -e $settings ] || return 0
  services=$(find $state/taken-over -type f | units_of_files)
  for service in $services; do
    if is_active "$service"; then return; fi
  done
  put_back_files $state/taken-over
  for service in $services; do
    rm -f "/etc/systemd/system/$service.d/$pin"
    if is_pinned "${service%%@*}@.service"; then
      case $service in *@*) : >"/etc/systemd/system/$service.d/$pin" ;; esac
    fi
  done
  while IFS= read -r path; do
    if exists "$path" && ! exists "$path.before-proconsul"; then
      beside "$path" mv --no-target-directory "$path" "$path.before-proconsul" &&
        beside "$path" ln -sT $command "$path" || echo "Could not make $path a link to $command." >&2
    fi
  done <$state/taken-over-commands
  rm -r $state/taken-over $state/taken-over-commands
  reload_systemd
}

# $1 is the directory of Consul's data, if that awaits the take-over.
advise() {
  if [ -n "$1" ]; then
    # The path is from the agent's configuration.
    directory=$(printf %s "$1" | tr -d '[:cntrl:]')
    printf '%s\n' "Proconsul is not running yet. To migrate the Consul data in $directory: sudo proconsul-take-over"
    echo "To go back to Consul: $way_back"
  elif [ -n "$(units_with $pin)" ]; then
    echo "$(units_with $pin | xargs) still runs Consul. To change to Proconsul: sudo proconsul-take-over"
  elif is_active consul.service && runs_proconsul consul.service; then
    echo 'The running agent was not restarted. To restart it: consul restart'
    echo 'If it runs an older release than the previous one: consul help guides/upgrade from-an-older-release'
  fi
}

runs_proconsul() {
  if is_pinned "$1"; then return 1; fi
  if has_systemd; then
    [ "$(systemctl show --value --property=ExecStart "$1" | sed -nE '1s/^\{ path=([^ ]+) .*/\1/p')" -ef $command ]
  else
    is_our_unit && [ ! -f "/etc/systemd/system/$1" ]
  fi
}

# Runs before the package's files are removed. A service that still runs Consul stays as it is.
retire() {
  retire_service $sync_service
  # A migration that was given up must not leave the service unstoppable.
  remove_drop_in /run/systemd/system/consul.service.d/take-over.conf
  release_service
  { units_with $take_over && if runs_proconsul consul.service; then echo consul.service; fi; } | sort -u |
    while read -r service; do
      if is_pinned "$service"; then continue; fi
      retire_service "$service"
    done
  undo_take_over
  if is_our_unit && ! is_pinned consul.service; then rm $unit; fi
  rm -f $our_unit
}

# Stops and disables the service $1.
retire_service() {
  if has_systemd; then systemctl stop "$1" || true; fi
  # `systemctl disable` also deletes the link of a linked unit.
  target=$(readlink "/etc/systemd/system/$1" || true)
  systemctl --quiet --no-reload disable "$1" 2>/dev/null || true
  if [ -n "$target" ] && ! exists "/etc/systemd/system/$1"; then ln -s "$target" "/etc/systemd/system/$1"; fi
}

# Keeps a record for `resume_take_over`.
undo_take_over() {
  [ -n "$(units_with $take_over)" ] || return 0
  make_state
  save_files $state/taken-over /etc/systemd/system/*.d/"$take_over"
  { echo /usr/local/bin/consul && grep_services -hoE '/[^ "=;]*consul[^ "=;]*'; } | sort -u |
    while IFS= read -r path; do
      if [ -L "$path" ] && [ "$path" -ef $command ] && exists "$path.before-proconsul"; then
        beside "$path" mv --no-target-directory "$path.before-proconsul" "$path" && echo "$path" ||
          echo "Could not put $path.before-proconsul back." >&2
      fi
    done >>$state/taken-over-commands
  for file in /etc/systemd/system/*.d/"$take_over"; do remove_drop_in "$file"; done
  echo "Consul's data is as old as the take-over, so its service stays stopped and disabled."
  echo "On a server, Consul starts only once raft/peers.json in its data directory is deleted. Read that file first."
}
