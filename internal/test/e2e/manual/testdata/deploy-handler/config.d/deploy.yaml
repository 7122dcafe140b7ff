actions:
  start-release: >-
    systemctl restart app &&
    curl -fs -o /dev/null --max-time 3 --retry 10 --retry-delay 1 --retry-connrefused localhost:8080 ||
    { journalctl -u app -n 5 -o cat; echo "app is not healthy"; exit 1; }
handlers:
- name: deploy
  writable: [/srv/app]
  actions: start-release
  timeout: 2m
  cancel: yes
  show-output: yes
