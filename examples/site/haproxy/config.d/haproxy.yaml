# Keeps the backend "web" of HAProxy up to date, with port 8080 of each host that has the tag role=web.
#
# Add "default_backend web" to an HTTP frontend. Then add this line to /etc/default/haproxy, and restart HAProxy:
#
#     EXTRAOPTS="-f /etc/haproxy/web.cfg -S /run/haproxy-master.sock"
#
# If the file already sets EXTRAOPTS, only add the -f option. On Fedora and RHEL, add it to OPTIONS in
# /etc/sysconfig/haproxy.
#
# If a host fails during a request, HAProxy sends that request to another host. So your service may get a GET or HEAD
# request twice. Requests with other methods go to another host only if the connection was never established.
#
# Only a handler can react when hosts come and go, so the handler requests the action, which runs as root.
actions:
  haproxy: >-
    secgossip members --tag role=web --line '  server {name} {host}:8080 check'
    --head "$(printf '%s\n' 'backend web' '  option redispatch 1' '  retry-on all-retryable-errors'
    '  http-request disable-l7-retry unless METH_GET')"
    --write /etc/haproxy/web.cfg --then 'systemctl try-reload-or-restart haproxy'
handlers:
- on: [member-join, member-update, member-leave, member-failed, member-evict, member-reap]
  run: |
    secgossip action haproxy
  actions: haproxy
