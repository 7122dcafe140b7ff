# Deploys a git tag: secgossip set --rolling 1 deploy TAG
#
# Each host needs a checkout in /srv/app that belongs to the user "deploy", a service "app" that answers on
# 127.0.0.1:8080, and the sudoers rule from docs/guides/deploy.md. That user must be able to fetch origin and any
# submodules without a prompt.
#
# A rollback leaves a healthy host alone. But it restarts all hosts at once in these cases:
# - The tag has moved, so protect your tags at origin. A deleted tag fails.
# - "git diff" is not empty, and the rollback discards that change. The usual causes are an edit, a build, "chmod -R",
#   and committed CRLF line endings.
# - Every health check fails, as when a shared database is down.
#
# Other limits:
# - A host that cannot reach origin within 10 s uses its own copy of the tag, which may be outdated.
# - Each deploy resets the URLs of submodules, so override one with git's insteadOf. To skip a submodule, run
#   "git config submodule.NAME.update none". A rollback can fail if it cannot reach a submodule's origin.
# - Untracked files stay. So do a removed submodule and the new files of an interrupted checkout.
actions:
  deploy:
    on: [set:deploy, user:deploy]
    user: deploy
    argument: version
    timeout: 5m
    cancel: yes # a rollback stops a hanging run
    show-output: yes # a CI job sees why a run failed
    run: |
      cd /srv/app
      tag="refs/tags/$1"
      healthy() { curl -fs -o /dev/null --max-time 3 --retry 10 --retry-delay 1 --retry-connrefused 127.0.0.1:8080; }
      fetch() { git fetch --quiet --force --no-tags --no-recurse-submodules origin "$tag:$tag"; }
      if ! ours=$(git show-ref --hash "$tag"); then fetch
      elif ! theirs=$(timeout 10 git ls-remote origin "$tag"); then echo "cannot reach origin, using this host's copy"
      elif ! echo "$theirs" | grep -q "^$ours"; then fetch # the tag has moved
      fi
      # Accept only a tag, because git reads a word such as v1.4-1-g6b940f0 as a commit on any branch.
      release=$(git show-ref --verify "$tag")
      # A rollback runs on all hosts at once, so leave the healthy ones alone.
      if grep -qsxF "$release" .git/running && git diff --quiet "$tag" && healthy; then exit 0; fi
      rm -f .git/running
      find .git -name index.lock -delete # left by a crash
      git checkout --quiet --force --detach "$tag"
      git submodule --quiet sync --recursive
      if [ -f .gitmodules ]; then git submodule --quiet update --init --recursive --force; fi
      sudo -n /usr/bin/systemctl restart app
      healthy || { sudo -n /usr/bin/journalctl --no-pager -u app -n 5 -o cat; echo "app is not healthy"; exit 1; }
      echo "$release" > .git/running
