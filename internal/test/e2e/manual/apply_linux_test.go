package manual

import (
	"strings"
	"testing"
)

const (
	applyToFirst = "secgossip apply site --via root@203.0.113.7"
	applyToBoth  = applyToFirst + ",deploy@192.0.2.33"
)

// newHostsWithSite returns the cluster of web-1 and web-3, and a laptop whose folder site has the handler greet.
func newHostsWithSite(t *testing.T) hosts {
	h := newHostsWithSSH(t)
	h.onLaptop(0, "secgossip init --cluster prod --node web-1 --create-passphrase-file root.pass --via root@203.0.113.7")
	h.onLaptop(0, "secgossip invite web-3 --via deploy@192.0.2.33")
	h.writeGreet("1")
	return h
}

// writeGreet writes a version of the handler greet and of its entry on the laptop.
func (h hosts) writeGreet(version string) {
	h["laptop"].Write("root/site/handlers/greet", "#!/bin/sh\necho version "+version+"\n", 0o600)
	h["laptop"].Write("root/site/config.d/greet.yaml", "handlers: [{name: greet, timeout: "+version+"min}]\n", 0o600)
}

// awaitGreet waits until web-1 has all files of a version and no staging folder, and runs the handler.
func (h hosts) awaitGreet(version string) {
	m := h["web-1"]
	m.T.Helper()
	m.Await("version "+version, func() (string, bool) {
		out, err := m.Run("sh", "-exc", `cd /etc/secgossip; test ! -e staging.tmp-apply
			grep "version $0" handlers/greet; grep "timeout: $0" config.d/greet.yaml`, version)
		return out, err == nil
	})
	h.onLaptop(0, "secgossip event --wait=done --output --node web-1 greet", `web-1 \| version `+version)
}

func TestApplyGivesEachHostAllFilesOrNone(t *testing.T) {
	h := newHostsWithSite(t)
	web1, web3, laptop := h["web-1"], h["web-3"], h["laptop"]
	web1.Write("etc/secgossip/handlers/greet", "#!/bin/sh\necho by hand\n", 0o755)
	h.onLaptop(0, applyToBoth+" --dry-run", "7: changed: handlers/greet", "33: new: handlers/greet")
	h.onLaptop(0, applyToBoth, "7: copies of previous files: /etc/secgossip/applied/", "33: applied")
	web1.MustRun("grep", "-r", "by hand", "/etc/secgossip/applied")
	if got := web3.MustRun("stat", "-c", "%a %u %g", "/etc/secgossip/handlers/greet"); got != "755 0 0" {
		t.Errorf("got the mode and owner %s, want 755 0 0", got)
	}
	h.onLaptop(0, applyToBoth, "7: unchanged\n.*33: unchanged")

	// The check passes, but the unit makes /usr read-only, so the agent refuses the reload.
	h.writeGreet("2")
	web1.MustRun("install", "-d", "-o", "nobody", "/usr/local/data")
	laptop.Write("root/site/config.d/more.yaml", "handler-writable: /usr/local/data\n", 0o644)
	h.onLaptop(1, applyToBoth+" --json", "read-only for the agent", "kept its previous files",
		"not tried: deploy@", `"hosts": \[\]`)
	h.awaitGreet("1")
	laptop.Write("root/site/config.d/more.yaml", "handler-user: nosuchuser\nhandler-writable: /srv/missing\n", 0o644)
	h.onLaptop(2, applyToBoth, "more.yaml: line 1: .*nosuchuser", `"/srv/missing" does not exist`)

	web3.MustRun("systemctl", "stop", "secgossip")
	laptop.Write("root/site/config.d/more.yaml", "retry-interval: 1min\n", 0o644)
	h.onLaptop(0, applyToBoth, "7: needs a restart: retry-interval", "33: applied; its agent does not run")
	h.awaitGreet("2")
	h.onLaptop(0, "rm -r site/*/*; "+applyToFirst+" --prune", "removed: config.d/more.yaml", "removed: handlers/greet")
	h.onLaptop(1, "secgossip event --wait=done --node web-1 greet", "no handler")

	h["web-4"].MustRun("sh", "-c", "cd; secgossip init --cluster other --node web-4 --create-passphrase-file root.pass")
	h.onLaptop(2, "secgossip apply site --via root@198.51.100.77", "another cluster")
}

func TestApplySurvivesFaultsInEachStep(t *testing.T) {
	h := newHostsWithSite(t)
	web1, laptop := h["web-1"], h["laptop"]
	h.onLaptop(0, applyToFirst)
	const home = "/mnt/203.0.113.7/etc/secgossip/"
	withSSH := func(script string) string {
		laptop.Write("root/bin/ssh", "#!/bin/bash\n"+script+"\n", 0o755)
		return "PATH=~/bin:$PATH " + applyToFirst
	}
	// breakAt ends ssh when a condition holds.
	breakAt := func(condition string) string {
		return withSSH(`echo $$ > ssh.pid; exec /usr/bin/ssh "$@"`) + " & timeout 60 sh -c 'until " + condition +
			"; do :; done'; kill -9 $(cat ssh.pid); wait $!"
	}
	// The staging begins after the agent's first answer, and well before the end of the reload.
	stopAgentInCheck := func() {
		pid := web1.MustRun("systemctl", "show", "--value", "--property=MainPID", "secgossip")
		web1.MustRun("systemd-run", "--service-type=exec", "timeout", "60", "sh", "-c",
			"until test -e /etc/secgossip/staging.tmp-apply; do :; done; kill -STOP "+pid)
	}

	h.writeGreet("2")
	h.onLaptop(1, withSSH(`exec /usr/bin/ssh "$@" < <(sed -u '/"Files"/{s/.\{99\}$//;q}')`), "closed unexpectedly")
	h.awaitGreet("1")
	h.onLaptop(0, breakAt("test -e "+home+"staging.tmp-apply")+" || true") // in the check, unless the host is faster
	h.awaitGreet("2")

	// A stopped agent holds the host in the reload, between the renames.
	h.writeGreet("3")
	stopAgentInCheck()
	h.onLaptop(1, breakAt("grep -qs 3min "+home+"config.d/greet.yaml"), "closed unexpectedly")
	h.onLaptop(1, applyToFirst, "another apply")
	web1.MustRun("systemctl", "kill", "--kill-whom=main", "--signal=CONT", "secgossip")
	h.awaitGreet("3")
	h.writeGreet("4")
	stopAgentInCheck()
	h.onLaptop(1, breakAt("grep -qs 4min "+home+"config.d/greet.yaml"), "closed unexpectedly")
	web1.CutPower()
	web1.Boot()
	h.awaitMembers("web-1", "web-1", "web-3")
	h.awaitGreet("3")

	web3 := h["web-3"]
	web3.MustRun("sh", "-ec", `systemctl stop secgossip; cd /etc; mv secgossip home; mkdir secgossip
		mount -t tmpfs -o size=1m,mode=755 none secgossip; cp -a home/. secgossip; systemctl start secgossip`)
	const listHome = "cd /etc/secgossip; find . -type f | sort | xargs sha256sum"
	before := web3.MustRun("sh", "-c", listHome)
	laptop.Write("root/site/handlers/large", "#!/bin/sh\n"+strings.Repeat("\n", 2<<20), 0o644)
	h.onLaptop(1, "secgossip apply site --via deploy@192.0.2.33", "no space left", "df -h /etc/secgossip`")
	if after := web3.MustRun("sh", "-c", listHome); after != before {
		t.Errorf("got the files\n%s\nwant\n%s", after, before)
	}
}

func TestNoProgramOfApplyRunsWithoutItsEntry(t *testing.T) {
	h := newHostsWithSite(t)
	web1, laptop := h["web-1"], h["laptop"]
	web1.MustRun("install", "-d", "-m", "777", "/srv/runs")
	laptop.Write("root/site/config.d/all.yaml", "handler-writable: /srv/runs\n", 0o644)
	h.onLaptop(0, applyToFirst)
	h.onLaptop(0, "secgossip set --no-wait state 1") // a new handler runs for a value at once
	// Each version must run only as the user of its entry, while events arrive all the time.
	laptop.MustRun("systemd-run", "--unit=events", "--working-directory=/root", "timeout", "300", "sh", "-c",
		"while :; do secgossip --home laptop event --coalesce=false --node web-1 work; done")
	for _, c := range []struct{ program, user, settings string }{
		{"work", "guest", "handlers: [{on: user:work, run: /etc/secgossip/handlers/work, user: guest}]"},
		{"work", "deploy", "handlers: [{name: work, user: deploy}]"},
		{"state", "daemon", "handler-user: daemon"},
	} {
		laptop.Write("root/site/handlers/"+c.program, "#!/bin/sh\ntouch /srv/runs/"+c.user+"-as-$(id -un)\n", 0o644)
		laptop.Write("root/site/config.d/"+c.program+".yaml", c.settings, 0o644)
		h.onLaptop(0, applyToFirst)
		web1.Await("a run as "+c.user, func() (string, bool) {
			got, _ := web1.Run("sh", "-c", "cd /srv/runs; echo $0-*", c.user)
			return got, got == c.user+"-as-"+c.user
		})
	}
}
