# The agent runs an action as root. If the configuration is broken, "nginx -t" fails and nginx keeps running.
actions:
  restart-nginx: nginx -t && systemctl restart nginx
handlers:
- {name: restart, actions: [restart-nginx]}
