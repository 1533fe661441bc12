# Scrapes the servers and the client of cluster.yaml.
global:
  scrape_interval: 5s
  scrape_timeout: 4s
  evaluation_interval: 1s

rule_files:
  - rules.yml

scrape_configs:
  - job_name: servers
    metrics_path: /v1/metrics
    params: {format: [prometheus]}
    static_configs:
      - targets: ["127.0.0.1:4646", "127.0.0.2:4646", "127.0.0.3:4646"]
  - job_name: clients
    metrics_path: /v1/metrics
    params: {format: [prometheus]}
    static_configs:
      - targets: ["127.0.0.4:4646"]
