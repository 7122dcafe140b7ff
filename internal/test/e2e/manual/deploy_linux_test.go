package manual

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// firstHosts are the hosts of the manual's first cluster.
var firstHosts = []string{"web-1", "web-2", "web-3"}

// writeHostsFile writes a file of hosts on web-1, which gives folders to the targets and leaves other members alone.
func (h hosts) writeHostsFile(folders string, targets ...string) {
	text := "* -\n"
	for _, name := range targets {
		text += fmt.Sprintf("%s root@%s %s\n", name, addresses[name], folders)
	}
	h["web-1"].Write("root/site/hosts", text, 0o644)
}

// copyExamples copies examples/site to web-1, which stands in for the laptop. It keeps an earlier copy.
func (h hosts) copyExamples() {
	m := h["web-1"]
	if _, err := os.Stat(m.Path("root/site/all")); err == nil {
		return
	}
	if err := os.CopyFS(m.Path("root/site"), os.DirFS("../../../../examples/site")); err != nil {
		m.T.Fatal(err)
	}
}

// applyExamples gives folders of examples/site to the targets.
func (h hosts) applyExamples(targets []string, folders ...string) {
	h.copyExamples()
	h.writeHostsFile(strings.Join(folders, " "), targets...)
	run(h["web-1"], "secgossip apply site/hosts")
}

// runDeployGuide runs sections of the guide for some hosts. web-1 has the administrator's client, so it runs the
// commands of the laptop.
func (h hosts) runDeployGuide(t *testing.T, targets []string, sections ...string) {
	h.writeHostsFile("app", targets...)
	for _, section := range sections {
		steps := slices.DeleteFunc(stepsOf(t, deployPage), func(s step) bool { return s.section != section })
		if len(steps) == 0 {
			t.Fatalf("%s has no commands in a section %q", deployPage, section)
		}
		for _, s := range steps {
			if s.hosts[0] == "laptop" {
				h.runStep(t, deployPage, s, "web-1")
				continue
			}
			for _, name := range targets {
				h.runStep(t, deployPage, s, name)
			}
		}
	}
}

// setUpDeploys gives the guide's trial service and deploy action to the targets.
func (h hosts) setUpDeploys(t *testing.T, targets ...string) {
	if _, err := exec.LookPath("git"); err != nil {
		missing.SkipPrivilegedf(t, "%v", err)
	}
	h.copyExamples()
	for _, name := range targets {
		configureSudo(h[name])
		for range 2 { // a second run must do no harm
			run(h["web-1"], "ssh root@"+addresses[name]+" sh -e < site/trial-app.sh")
		}
	}
	h.runDeployGuide(t, targets, "Set up each host")
}

// expectRelease checks that the trial service answers on the targets, runs a release, and shows no repository.
func (h hosts) expectRelease(t *testing.T, release string, targets ...string) {
	t.Helper()
	for _, name := range targets {
		if listing := h[name].MustRun("curl", "-fsS", "localhost:8080"); strings.Contains(listing, ".git") {
			t.Errorf("%s serves %q, want no repository", name, listing)
		}
		got := h[name].MustRun("sh", "-c", "cat /proc/$(systemctl show --value -p MainPID app)/cwd/serve")
		if !strings.HasSuffix(got, "# "+release) {
			t.Errorf("%s runs %q, want the release %s", name, got, release)
		}
	}
}

// Earlier versions of the guide taught this recipe, so hosts still use it.
func TestHandlerThatRequestsARootActionStillDeploys(t *testing.T) {
	h := newHosts(t, "web-1", "web-2", "web-3")
	h.createClusterOnHost(t)
	for _, m := range h {
		m.Write("srv/app/releases/v1/serve", "exec python3 -m http.server 8080 # v1\n", 0o644)
		m.Write("srv/app/releases/v2/serve", "exit 1\n", 0o644)
		m.Write("etc/systemd/system/app.service",
			"[Service]\nDynamicUser=yes\nWorkingDirectory=/srv/app/current\nExecStart=/bin/sh serve\n", 0o644)
		m.MustRun("chown", "nobody", "/srv/app")
	}
	first := h["web-1"]
	if err := os.CopyFS(first.Path("root/site/app"), os.DirFS("testdata/deploy-handler")); err != nil {
		t.Fatal(err)
	}
	h.writeHostsFile("app", firstHosts...)
	run(first, "secgossip apply site/hosts && secgossip set --rolling 1 deploy v1")

	const want = "web-1 start-release | app is not healthy"
	out, err := first.Run("secgossip", "set", "--rolling", "1", "deploy", "v2")
	if err == nil || !strings.Contains(out, want) {
		t.Errorf("got %v and %s, want a failure with %q", err, out, want)
	}
	run(first, "secgossip set --wait deploy v1")
	h.expectRelease(t, "v1", firstHosts...)
}

func TestThreeHostsDeployAfterTheGuides(t *testing.T) {
	h := newHosts(t, "web-1", "web-2", "web-3")
	h.runSections(t, firstHostPage, nil, "Create the cluster")
	h["web-3"].MustRun("sh", "-c", "mkdir /srv/site && cd /srv/site && echo 'release 1.2.3' > index.html && tar -czf v1.2.3.tar.gz index.html")
	h["web-3"].MustRun("systemd-run", "--quiet", "--unit=site", "/usr/bin/python3", "-m", "http.server", "--directory", "/srv/site", "8080")
	site := "http://" + addresses["web-3"] + ":8080"
	h["web-1"].Await("the server of releases", func() (string, bool) {
		out, err := h["web-1"].Run("curl", "-fsS", site)
		return out, err == nil
	})
	for _, m := range h {
		run(m, readCommentedCode(t, "examples/site/static/config.d/deploy.yaml"))
	}
	h.copyExamples()
	const script = "site/static/handlers/deploy"
	h["web-1"].Write("root/"+script, redirect(t, readPage(t, "examples/"+script), releaseServer, site), 0o755)
	h.applyExamples(firstHosts, "static")
	h["web-1"].MustRun("secgossip", "set", "--wait", "deploy", "v1.2.3")
	h.runSections(t, firstHostPage, nil, "Put the root key away")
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
		return runs, strings.Contains(runs, "the sandbox blocked network access")
	})

	// The backup is newer than the handler, so a restored host deploys again.
	loseDisk(h["web-1"])
	h["web-1"].MustRun("rm", "/srv/app/index.html")
	out := h["web-1"].MustRun("sh", "-c", "cd; secgossip restore web-1.backup --passphrase-file root.pass")
	for _, want := range []string{"handlers/deploy", "systemctl enable --now secgossip"} {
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
