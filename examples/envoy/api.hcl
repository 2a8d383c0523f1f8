service {
  name    = "api"
  address = "127.0.0.1"
  port    = 8081

  check {
    tcp      = "127.0.0.1:8081"
    interval = "1s"
  }

  connect {
    sidecar_service {
      # Other sidecars connect here, with mutual TLS. On several machines, the service's address must be one that they reach.
      port = 21001

      # These replace the default checks, which probe every 10 seconds.
      checks = [
        { name = "sidecar listens", tcp = "127.0.0.1:21001", interval = "1s" },
        { name = "api is healthy", alias_service = "api" },
      ]
    }
  }
}
