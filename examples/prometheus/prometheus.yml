# Scrapes the agents of `consul cluster demo`. For another cluster, change the targets and the two files.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: consul
    scheme: https
    metrics_path: /v1/agent/metrics
    params:
      format: [prometheus]
    tls_config:
      ca_file: client-1/config/cluster/ca.pem
    authorization:
      credentials_file: prometheus.token
    # A static list, so that an agent that is down stays a target. The rules use the labels `cluster` and `role`.
    static_configs:
      - targets: ['127.0.0.1:8501', '127.0.0.1:8511', '127.0.0.1:8521']
        labels: { cluster: dc1, role: server }
      # The client agent serves plain HTTP, on loopback only.
      - targets: ['127.0.0.1:8500']
        labels: { cluster: dc1, role: client, __scheme__: http }
