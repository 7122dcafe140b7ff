# The first job does the work. The second one checks its result, so that you also notice a night without a run.
# docs/guides/recipes.md has their lines for cron, which look for the words "no archive".
actions:
  archive:
    on: user:archive
    user: root
    timeout: 2h
    show-output: yes
    run: |
      umask 077
      tar -cf /var/backups/home.new -C / home
      mv /var/backups/home.new /var/backups/home.tar
  archive-check:
    on: query:archive-check
    user: root
    run: |
      if [ -z "$(find /var/backups/home.tar -mmin -720)" ]; then
        echo "no archive from the last 12 hours"
      else
        echo fresh
      fi
