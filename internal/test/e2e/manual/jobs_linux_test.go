package manual

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// applications gives a host a checkout that is one commit behind, and a package with an upgrade and an edited file.
// apt and dpkg get their own database. A script replaces pg_dumpall, so that the test needs no database server.
const applications = `
install -d -o www-data /var/www/html /var/origin
setpriv --reuid www-data --regid www-data --clear-groups env HOME=/var/origin sh -ec '
	cd /var/origin; git init -q; git config user.name a; git config user.email a@example.org
	echo one > index.html; git add .; git commit -qm one; git clone -q . /var/www/html
	echo two > index.html; git commit -qam two'

mkdir -p /var/repo/app/DEBIAN /var/repo/app/etc /var/lib/dpkg /var/log/apt
cd /var/repo
echo /etc/app.conf > app/DEBIAN/conffiles
for v in 1 2; do
	printf 'Package: app\nVersion: %s\nArchitecture: all\nMaintainer: a\nDescription: a\n' $v > app/DEBIAN/control
	echo $v > app/etc/app.conf
	dpkg-deb -b app $v.deb
done
cp app/DEBIAN/control Packages
printf 'Filename: ./2.deb\nSize: %s\nSHA256: %.64s\n' "$(stat -c %s 2.deb)" "$(sha256sum 2.deb)" >> Packages
mkdir -p /etc/apt/apt.conf.d /etc/apt/preferences.d /var/lib/apt/lists/partial /var/cache/apt/archives/partial
echo 'deb [trusted=yes] file:/var/repo ./' > /etc/apt/sources.list
dpkg -i 1.deb
echo mine > /etc/app.conf

id postgres || useradd --system --home-dir /var/lib/postgresql postgres
install -d -o postgres ~postgres
printf '#!/bin/sh\nid -un > "$2"\n' > /usr/local/bin/pg_dumpall
chmod 755 /usr/local/bin/pg_dumpall
`

func TestExampleJobsWorkAfterOneApply(t *testing.T) {
	for _, program := range []string{"git", "apt-get"} {
		if _, err := exec.LookPath(program); err != nil {
			missing.SkipPrivilegedf(t, "%v", err)
		}
	}
	h := newHostsWithExamples(t)
	host := h["web-2"]
	host.MustRun("sh", "-ec", applications)
	h.onLaptop(0, "sed -i '/^web-2/s/$/ jobs/' site/hosts")
	h.runSections(t, handlersPage, nil, "Run a fixed command")
	for command, want := range map[string]string{
		"cd /var/www/html; cat index.html; stat -c %U:%a index.html": "two www-data:644",
		"dpkg-query -W app; cat /etc/app.conf":                       "app 2 mine",
		"cd ~postgres; zcat all.sql.gz; stat -c %a all.sql.gz":       "postgres 600",
	} {
		if got := strings.Join(strings.Fields(host.MustRun("sh", "-ec", command)), " "); got != want {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
	h.onLaptop(0, "secgossip query --timeout 30s logs", "Response from 'web-2'")

	host.MustRun("rm", "-r", "/var/www/html/.git")
	h.onLaptop(1, "secgossip event --wait=done pull", "not a git repository", "runs --node web-2")
}

func TestReadmeShowsAnExampleJob(t *testing.T) {
	job := regexp.MustCompile(`(?m)^actions:\n( .*\n)+`).FindString(readPage(t, "README.md"))
	if job == "" || !strings.Contains(readPage(t, "examples/site/jobs/config.d/jobs.yaml"), job) {
		t.Errorf("got the job %q, want the start of jobs.yaml", job)
	}
}
