# Paths and queries that all of the package's scripts share.

command=/usr/bin/consul
saved_command=$command.before-proconsul
state=/var/lib/proconsul-package
templates=/usr/share/proconsul
unit_dirs='/etc/systemd/system /run/systemd/system /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system'
unit=/usr/lib/systemd/system/consul.service
# Names of drop-ins. proconsul-take-over deletes the first, and writes the second.
pin=proconsul-keep-consul.conf
take_over=proconsul-take-over.conf
newline='
'

# A dangling symbolic link counts too: it may lead to a volume that is not mounted.
exists() { [ -e "$1" ] || [ -L "$1" ]; }

has_systemd() { [ -d /run/systemd/system ]; }
reload_systemd() { if has_systemd; then systemctl daemon-reload || true; fi; }
is_active() { systemctl --quiet is-active "$1" 2>/dev/null; }
is_unpacked() { [ -e /usr/sbin/proconsul-take-over ]; }
# An empty drop-in hides that of the template.
is_pinned() { [ -s "/etc/systemd/system/$1.d/$pin" ]; }
make_state() { install -d -m 700 $state; }

# Prints the unit to which each file on standard input belongs, as its unit file or a drop-in.
units_of_files() { sed -E 's!\.d/[^/]*$!!; s!.*/!!' | sort -u; }

# Prints the units that have the drop-in $1.
units_with() { find /etc/systemd/system/ -mindepth 2 -maxdepth 2 -name "$1" ! -empty 2>/dev/null | units_of_files; }

# Runs grep on the unit files and drop-ins of all services.
grep_services() {
  for dir in $unit_dirs; do grep -s "$@" "$dir"/*.service "$dir"/*.service.d/*.conf || true; done
}

remove_drop_in() {
  rm -f "$1"
  rmdir "${1%/*}" 2>/dev/null || true
}
