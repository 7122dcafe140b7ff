# Creates an application for a trial of docs/guides/deploy.md: ssh root@HOST sh -e < site/trial-app.sh
#
# It adds the user "deploy", a checkout in /srv/app, and a service "app" that shows an empty folder on port 8080. The
# releases v1.2.3 and v1.2.4 work, and v1.3.0 is broken. The host needs git, sudo and Python. If the host already has
# that folder or service, the script changes nothing.
if [ ! -e /srv/app ] && ! systemctl cat app >/dev/null 2>&1; then
  id deploy >/dev/null 2>&1 || useradd --system deploy
  install -d -o deploy /srv/app /srv/app-origin
  sudo -u deploy sh -e <<'END'
cd /srv/app-origin
git init -q; git config user.name trial; git config user.email trial@example.org
git clone -q . /srv/app
release() { echo "$2 # $1" > serve; git add serve; git commit -qm "$1"; git tag "$1"; }
release v1.2.3 'exec python3 -m http.server --directory "$(mktemp -d)" 8080'
release v1.2.4 'exec python3 -m http.server --directory "$(mktemp -d)" 8080'
release v1.3.0 'echo cannot open the database; exit 1'
END
  cat > /etc/systemd/system/app.service <<'END'
[Unit]
StartLimitIntervalSec=0
[Service]
DynamicUser=yes
WorkingDirectory=/srv/app
ExecStart=/bin/sh serve
Restart=on-failure
RestartSec=5
TimeoutStopSec=5
[Install]
WantedBy=multi-user.target
END
  systemctl enable app
fi
