# Scrapes one node on this machine. For a cluster, list every node's --admin-listen address in one job.
global:
  scrape_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  - job_name: millrace
    static_configs:
      - targets: ["127.0.0.1:9644"]
