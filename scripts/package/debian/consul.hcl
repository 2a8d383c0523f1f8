# Made by the package proconsul, which deletes this file on purge unless this line is removed.
#
# The agent reads all .hcl and .json files in this directory, in lexical order. After a change:
# consul validate /etc/consul.d && systemctl reload consul (a few keys need a restart). All keys: man consul-agent

data_dir = "/opt/consul"

# For a cluster with TLS, gossip encryption and ACLs, leave the rest of this file as it is. Run this on the first server,
# which prints how to add the other machines:
#
#   sudo consul cluster init
#
# The settings below are for a cluster that you set up by hand.

# The agent is a client by default. For a single-server cluster:
#server = true
#bootstrap_expect = 1

# For several servers, set their number on each server, and some of their addresses on every agent:
#bootstrap_expect = 3
#retry_join = ["10.0.0.11", "10.0.0.12", "10.0.0.13"]

# The address for cluster traffic, if the host has several private addresses:
#bind_addr = "{{ GetInterfaceIP \"eth0\" }}"

# Gossip encryption key, the same on all agents. Generate it with consul keygen.
#encrypt = "..."

# Address of the HTTP and DNS listeners; loopback by default.
#client_addr = "0.0.0.0"
