# Deploys an archive of static files: secgossip set --rolling 1 deploy RELEASE
#
# Put your own URL into handlers/deploy. The script runs in a sandbox as "nobody", so first run this on each host:
#
#     install -d -o nobody /srv/app
#
# The script follows the value "deploy", because it has that name. Use "set" and not "event", or a late release would
# run after a newer one. Files that a release no longer has stay in /srv/app. For a large archive, raise "timeout" and
# "scratch-size" here.
handlers:
- name: deploy
  network: yes
  writable: [/srv/app]
