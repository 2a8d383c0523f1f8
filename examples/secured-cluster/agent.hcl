# Settings of every agent. start.sh adds the gossip key, and each agent's name, address and certificate.
datacenter = "dc1"

acl {
  enabled                  = true
  default_policy           = "deny"
  enable_token_persistence = true
}

tls {
  defaults {
    ca_file         = "consul-agent-ca.pem"
    verify_outgoing = true
  }
  internal_rpc {
    verify_incoming        = true
    verify_server_hostname = true
  }
}

ports {
  https    = 8501
  grpc_tls = 8503
}

telemetry {
  prometheus_retention_time = "1m"
  enable_host_metrics       = true
}
