package manual

import (
	"strings"
	"testing"
)

func TestThreeHostsDeployAfterTheGuides(t *testing.T) {
	const cluster, page = "docs/guides/first-host.md", "docs/guides/deploy.md"
	h := newHosts(t, "web-1", "web-2", "web-3")
	h.runSections(t, cluster, nil, "Create the cluster")
	h["web-3"].MustRun("sh", "-c", "mkdir /srv/site && cd /srv/site && echo 'release 1.2.3' > index.html && tar -czf v1.2.3.tar.gz index.html")
	h["web-3"].MustRun("systemd-run", "--quiet", "--unit=site", "/usr/bin/python3", "-m", "http.server", "--directory", "/srv/site", "8080")
	site := "http://" + addresses["web-3"] + ":8080"
	h["web-1"].Await("the server of releases", func() (string, bool) {
		out, err := h["web-1"].Run("curl", "-fsS", site)
		return out, err == nil
	})
	for _, s := range stepsOf(t, page) {
		if s.section != "Download in the handler" {
			continue
		}
		s.script = strings.ReplaceAll(s.script, "https://releases.example.org", site)
		for _, name := range s.hosts {
			h.runStep(t, page, s, name)
		}
	}
	h["web-1"].MustRun("secgossip", "set", "--wait", "deploy", "v1.2.3")
	h.runSections(t, cluster, nil, "Put the root key away")
	for name, m := range h {
		if got := m.MustRun("cat", "/srv/app/index.html"); got != "release 1.2.3" {
			t.Errorf("%s has %q, want release 1.2.3", name, got)
		}
	}

	if out, err := h["web-1"].Run("secgossip", "event", "--wait=done", "deploy", "other/../v1.2.3"); err == nil {
		t.Errorf("a release name with a path was downloaded, want a failure: %s", out)
	}

	// A later handler does not inherit the network.
	h["web-1"].Write("etc/secgossip/handlers/fetch", "#!/bin/sh\ncurl -fsS "+site+"\n", 0o755)
	h["web-1"].Await("the refusal of the network", func() (string, bool) {
		h["web-1"].Run("secgossip", "event", "--wait=done", "--node", "web-1", "fetch")
		runs := h["web-1"].MustRun("secgossip", "handlers", "runs")
		return runs, strings.Contains(runs, "refused: the network")
	})

	// The backup is newer than the handler, so a restored host deploys again.
	loseDisk(h["web-1"])
	h["web-1"].MustRun("rm", "/srv/app/index.html")
	out := h["web-1"].MustRun("sh", "-c", "cd; secgossip restore web-1.backup --passphrase-file root.pass")
	for _, want := range []string{"set:deploy", "systemctl enable --now secgossip"} {
		if !strings.Contains(out, want) {
			t.Errorf("restore printed %q, want %q in it", out, want)
		}
	}
	h["web-1"].MustRun("systemctl", "enable", "--now", "secgossip")
	h["web-1"].Await("the release on the restored host", func() (string, bool) {
		got, err := h["web-1"].Run("cat", "/srv/app/index.html")
		return got, err == nil
	})
}
