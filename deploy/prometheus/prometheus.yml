# Prometheus on the machine of a town; see docs/how-to/utility/monitoring.md.
# Metrics are served on loopback only. Remove the targets that this machine does not run.
global:
  scrape_interval: 30s
  scrape_timeout: 20s # checks wait some seconds for a server that is silent
  evaluation_interval: 30s

rule_files: [alerts.yml]

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["127.0.0.1:9093"]

scrape_configs:
  - job_name: wattloom
    static_configs:
      - targets: ["127.0.0.1:9480"] # wattloom market serve --metrics-port 9480
        labels: {server: market}
      - targets: ["127.0.0.1:9481"] # wattloom market portal --metrics-port 9481
        labels: {server: portal}
      - targets: ["127.0.0.1:9470"] # wattloom identity serve --metrics-port 9470
        labels: {server: identity}
      - targets: ["127.0.0.1:9490"] # wattloom hold serve --metrics-port 9490
        labels: {server: holds}
      - targets: ["127.0.0.1:7503"] # a node's port +3, or wattloom ledger serve --metrics-port
        labels: {server: node}
