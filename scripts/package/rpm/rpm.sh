# What the routines in ../linux need to know of rpm.

way_back='sudo dnf swap proconsul consul'

# Not a hard link: rpm clears the capabilities of a file that it replaces.
copy_executable() { cp -a "$1" "$2"; }

has_init_script() { [ -x /etc/init.d/consul ]; }

# No RPM of Consul masks its service.
unmask_service() { :; }
