# Scrapes the three nodes of `compose.yaml`.
# With tokens, add under the job: authorization: { credentials_file: /etc/prometheus/reader-token }
global:
  scrape_interval: 5s
  evaluation_interval: 5s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: breakwater
    static_configs:
      - targets: ["node1:9001", "node2:9001", "node3:9001"]
