server           = true
bootstrap_expect = 3

ports {
  http = -1
}

proconsul {
  health_metrics {
    enabled = true
  }
}
