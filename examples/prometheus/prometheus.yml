# Scrapes the agents of ../secured-cluster. For another cluster, change the targets and the two files.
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
      ca_file: consul-agent-ca.pem
    authorization:
      credentials_file: prometheus.token
    # A static list, so that an agent that is down stays a target. The rules use the labels `cluster` and `role`.
    static_configs:
      - targets: ['127.0.0.11:8501', '127.0.0.12:8501', '127.0.0.13:8501']
        labels: { cluster: dc1, role: server }
      - targets: ['127.0.0.21:8501']
        labels: { cluster: dc1, role: client }
