# The jobs "handler", "value" and "action" write to the ledger. "action" also writes to a file that it never flushes.
handlers:
- {on: 'user:handler', run: /usr/local/bin/record handler, network: yes, timeout: 10m}
- {on: 'set:value', run: /usr/local/bin/record value, network: yes, timeout: 10m}
actions:
  action:
    on: user:action
    user: root
    argument: address
    run: |
      echo "$1" >>/var/log/unflushed
      /usr/local/bin/record action "$1"
  as-deploy:
    on: user:as-deploy
    user: deploy
    run: |
      date >~/written
      echo "ran as $(id -un)"
  as-root:
    on: user:as-root
    user: root
    run: |
      date >/usr/written
      systemctl try-restart ssh
      echo "ran as $(id -un)"
  reboot:
    on: user:reboot
    user: root
    max-hosts: 1
    run: |
      systemctl reboot
