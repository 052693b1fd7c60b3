# Scrapes a server and a pipeline on this machine; remove the job that you do not need.
# For a cluster, list every node's --admin-listen address in one job.
global:
  scrape_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  - job_name: millrace
    static_configs:
      - targets: ["127.0.0.1:9644"]
  # millrace run. Give each run a fixed --admin-listen address and, if it has a log of its own,
  # a job of its own whose name begins like this one.
  - job_name: millrace-run
    static_configs:
      - targets: ["127.0.0.1:9640"]
