# Lists port 9100 of each host for Prometheus. Add this job to the existing scrape_configs in prometheus.yml:
#
#     scrape_configs:
#     - job_name: hosts
#       file_sd_configs:
#       - files: [/etc/prometheus/members.yml]
#
# Only a handler can react when hosts come and go, so the handler requests the action, which runs as root.
actions:
  prometheus: >-
    secgossip members --line '- {targets: ["{host}:9100"], labels: {node: "{name}"}}' --write /etc/prometheus/members.yml
handlers:
- on: [member-join, member-update, member-leave, member-failed, member-evict, member-reap]
  run: |
    secgossip action prometheus
  actions: prometheus
