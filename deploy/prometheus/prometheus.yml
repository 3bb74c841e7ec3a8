# Scrapes one cluster. Copy the rule file and the job into your own configuration.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - qublk.rules.yml

scrape_configs:
  # One job for each cluster, with a name that begins with "qublk". List every node: any voter may lead.
  - job_name: qublk
    static_configs:
      - targets: ["192.0.2.1:7453", "192.0.2.2:7453", "192.0.2.3:7453"]
    scheme: https
    tls_config:
      ca_file: qublk-authority.pem  # a copy of authority.pem from any node's data directory
      server_name: qublk
    basic_auth:
      username: prometheus
      password_file: qublk-password  # qublk login create prometheus > qublk-password
