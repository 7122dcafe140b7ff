# Runs for: secgossip event service NAME
# List your own services in "argument".
#
# "systemctl restart" can succeed for a service that crashes at once, so the job checks that the service stays up for
# 5 s. A one-shot service passes only with RemainAfterExit=yes.
actions:
  service:
    on: user:service
    user: root
    argument: [nginx, app]
    run: |
      systemctl restart "$1"
      started=$(systemctl show -p InvocationID "$1")
      sleep 5
      systemctl is-active --quiet "$1" && [ "$(systemctl show -p InvocationID "$1")" = "$started" ] ||
        { echo "$1 did not stay up"; exit 1; }
