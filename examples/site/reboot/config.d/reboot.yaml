# Runs for: secgossip event --rolling 1 reboot
# With max-hosts, no host reboots if you forget to choose one.
#
# Don't put the reboot into the background, as in "(sleep 2; reboot) &". That run is done at once, and a rollout does
# not wait.
actions:
  reboot:
    on: user:reboot
    user: root
    max-hosts: 1
    run: |
      systemctl reboot
