# Scrapes three secured nodes. Paths are relative to this file.
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [alerts.yml]
scrape_configs:
  # One job for each cluster, with `holdfast` in its name. A second job would raise each alert a second time.
  - job_name: holdfast
    scheme: https
    tls_config: {ca_file: ca.pem}
    authorization: {credentials_file: prometheus.token}
    static_configs:
      - targets: ['10.0.0.1:7480', '10.0.0.2:7480', '10.0.0.3:7480']
