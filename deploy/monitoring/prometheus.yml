# Prometheus in docker-compose.yml. `surecount up --monitoring` has the same configuration, with its own addresses.
global:
  scrape_interval: 10s
  evaluation_interval: 10s
# The files that the service `rules` writes, and your own.
rule_files: ["/generated/*-rules.yml", "rules/*.yml"]
alerting:
  alertmanagers:
    - static_configs:
        - targets: ["alertmanager:9093"]
scrape_configs:
  - job_name: flink
    static_configs:
      - { targets: ["jobmanager-1:9249"], labels: { process: jobmanager-1 } }
      - { targets: ["jobmanager-2:9249"], labels: { process: jobmanager-2 } }
      - { targets: ["taskmanager-1:9249"], labels: { process: taskmanager-1 } }
      - { targets: ["taskmanager-2:9249"], labels: { process: taskmanager-2 } }
  - job_name: surecount
    honor_labels: true # the metrics have a label `job`, which Prometheus would otherwise rename
    static_configs:
      - targets: ["monitor:9464"]
