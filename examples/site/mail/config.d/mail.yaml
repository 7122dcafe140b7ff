# Sends mail when a host fails. Replace the last word "root" with your address.
# Give this folder to two hosts, because a failed host sends no mail.
#
# The handler requests an action, because it cannot run the set-uid or set-gid program that accepts mail.
actions:
  mail:
    user: root
    run: |
      set -o pipefail
      secgossip members --status failed | mail -s "secgossip has lost a host" root
handlers:
- on: member-failed
  run: |
    secgossip action mail
  actions: mail
