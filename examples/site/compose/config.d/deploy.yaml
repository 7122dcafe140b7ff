# Deploys an image with Docker Compose: secgossip set --rolling 1 deploy TAG
#
# Add the user "deploy" to the group "docker". THAT MAKES THIS USER AS POWERFUL AS ROOT, so use it for nothing else.
# For a private registry, give it a home, and run "docker login" as that user.
#
# In /opt/app/compose.yaml, give the service "app":
# - the line "image: registry.example.org/app:${VERSION:?}";
# - a healthcheck with a short interval. Without one, "up --wait" accepts even a container that keeps crashing. A
#   rollback waits for the bad release's health check, which takes 90 s with Docker's default interval;
# - "restart: unless-stopped", because the job does not run again after a reboot.
#
# Limits:
# - A container with the right image is not restarted. The job follows a moved tag. If the pull fails, a host uses its
#   own copy of the image, which may be outdated. A silent registry adds about 30 s.
# - If a service exits, as a migration does, let "app" depend on it with "condition: service_completed_successfully".
#   Otherwise a run can be done although that service fails, or fail although it succeeds. "app" is down until the
#   service has succeeded. It runs on each host, also in a rollback.
# - VERSION is not set for your own commands, so run them outside /opt/app, as in "docker compose -p app logs".
actions:
  deploy:
    on: [set:deploy, user:deploy]
    user: deploy
    argument: version
    timeout: 5m
    cancel: no # Docker would go on stopping the old container, even after a rollback is done
    show-output: yes
    run: |
      cd /opt/app
      export VERSION="$1"
      docker compose pull --quiet app || echo "cannot pull, so trying this host's copy of $1"
      # Don't add --wait-timeout. Compose before 5.5.1 can exit with 0 when that time is up.
      docker compose up --detach --wait || { docker compose logs --tail 5; exit 1; }
      [[ $(docker compose ps --format json app) = *'"healthy"'* ]] || { echo "app passes no healthcheck"; exit 1; }
