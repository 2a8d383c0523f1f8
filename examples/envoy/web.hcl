service {
  name    = "web"
  address = "127.0.0.1"
  port    = 8080

  check {
    tcp      = "127.0.0.1:8080"
    interval = "1s"
  }

  connect {
    sidecar_service {
      # Other sidecars connect here, with mutual TLS. On several machines, the service's address must be one that they reach.
      port = 21000

      # These replace the default checks, which probe every 10 seconds.
      checks = [
        { name = "sidecar listens", tcp = "127.0.0.1:21000", interval = "1s" },
        { name = "web is healthy", alias_service = "web" },
      ]

      # The sidecar offers api on this local port.
      proxy {
        upstreams = [{ destination_name = "api", local_bind_port = 9000 }]
      }
    }
  }
}
