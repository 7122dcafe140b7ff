# Lists each host in /etc/hosts as NAME.cluster.internal. It changes only the lines that end with "# secgossip".
#
# The suffix keeps a host with a name such as example.org from receiving the traffic for that domain.
#
# Only a handler can react when hosts come and go, so the handler requests the action, which runs as root.
actions:
  names: >-
    others=$(sed '/ # secgossip$/d' /etc/hosts) &&
    secgossip members --head "$others" --line '{addr} {name}.cluster.internal # secgossip' --write /etc/hosts
handlers:
- on: [member-join, member-update, member-leave, member-failed, member-evict, member-reap]
  run: |
    secgossip action names
  actions: names
