# If the configuration is broken, "nginx -t" fails and nginx keeps running.
actions:
  restart:
    on: user:restart
    user: root
    run: |
      nginx -t
      systemctl restart nginx
