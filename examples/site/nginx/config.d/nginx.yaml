# Keeps an upstream of nginx up to date, with port 8080 of each host that has the tag role=web.
#
# Use the list in /etc/nginx/conf.d/web.conf:
#
#     upstream web { include /etc/nginx/web.hosts; }
#     server {
#         listen 81;
#         location / { proxy_pass http://web; }
#     }
#
# nginx refuses an empty list, so the job adds a placeholder if no host is left. nginx then answers with 502, and
# "secgossip status" does not warn. So check the list after you change tags.
#
# Only a handler can react when hosts come and go, so the handler requests the action, which runs as root.
actions:
  nginx: >-
    secgossip members --tag role=web --line 'server {host}:8080;' --write /etc/nginx/web.hosts
    --then 'test -s /etc/nginx/web.hosts || echo "server 127.0.0.1:1 down;" > /etc/nginx/web.hosts;
    systemctl try-reload-or-restart nginx'
handlers:
- on: [member-join, member-update, member-leave, member-failed, member-evict, member-reap]
  run: |
    secgossip action nginx
  actions: nginx
