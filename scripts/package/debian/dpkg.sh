# What the routines in ../linux need to know of dpkg, and the protection against a purge of Consul's package.

way_back='sudo apt install consul'

# A hard link keeps the capabilities, and needs no space.
copy_executable() { ln -P "$1" "$2" 2>/dev/null || cp -a "$1" "$2"; }

package_manager_pid() {
  find /proc/[0-9]*/fd -lname /var/lib/dpkg/lock-frontend 2>/dev/null | cut -d / -f 3 | head -n 1
}

consul_status() { dpkg-query --show --showformat '${db:Status-Status}' consul 2>/dev/null || true; }
consul_conffiles() {
  dpkg-query --show --showformat '${Conffiles}\n' consul 2>/dev/null | sed -nE 's!^ (/[^ ]*) .*!\1!p'
}

# Debian's package leaves its init script behind.
has_init_script() { [ -x /etc/init.d/consul ] && ! consul_conffiles | grep -qx /etc/init.d/consul; }

# Undoes only the mask that the removal of Debian's package sets.
unmask_service() { DPKG_MAINTSCRIPT_PACKAGE=proconsul deb-systemd-helper unmask consul.service 2>/dev/null || true; }

# Releases up to 0.5.0 owned the unit, so dpkg deletes it in the upgrade.
adopt_owned_unit() {
  sum=$(md5sum $unit 2>/dev/null | cut -d ' ' -f 1)
  if dpkg-query --control-show proconsul md5sums 2>/dev/null | grep -qx "$sum  ${unit#/}"; then
    make_state
    cp $unit $our_unit
  fi
}

# Consul's package is removed, but its configuration, data and user stay in use. A purge of it would take them all.
protect_from_purge() {
  [ "$(consul_status)" = config-files ] || return 0
  {
    consul_conffiles | grep -E '^/etc/(consul\.d/|default/consul)' || true
    find /etc/consul.d /opt/consul /var/lib/consul -maxdepth 0 -type l 2>/dev/null || true
  } | while read -r file; do
    if [ "$(dpkg-divert --truename "$file")" = "$file" ]; then
      dpkg-divert --quiet --package proconsul --no-rename --divert "$file.of-consul" --add "$file"
    fi
  done
  # Only a purge still runs this script. Debian's deletes /var/lib/consul, and disables the service.
  script=$(dpkg-query --control-path consul postrm)
  if [ -n "$script" ]; then
    printf '#!/bin/sh\n# Emptied by the package proconsul: the user, service and data are still in use.\n' >"$script"
  fi
}

remove_diversions() {
  LC_ALL=C dpkg-divert --list '*.of-consul' | while read -r _ _ file _ other _; do
    dpkg-divert --quiet --package proconsul --no-rename --divert "$other" --remove "$file"
  done
}
