package manual

import (
	"regexp"
	"strings"
	"testing"
)

func TestFiveGuidesAreOneStory(t *testing.T) {
	h := newHostsWithSSH(t)
	laptop := h["laptop"]
	h["ci"] = laptop // a CI job needs only the program and its secret
	names := addresses["web-1"] + " one.example.org\n" + addresses["web-2"] + " two.example.org\n"
	laptop.Write("etc/hosts", "127.0.0.1 localhost machine\n"+names, 0o644)
	for _, guide := range []string{"getting-started", "events", "keys", "people", "signers"} {
		h.run(t, "docs/guides/"+guide+".md", nil)
	}

	_, job, _ := strings.Cut(readPage(t, "docs/guides/keys.md"), " * * * ")
	job, _, _ = strings.Cut(job, "\n")
	if mail := laptop.MustRun("env", "PATH=/usr/bin:/bin", "sh", "-c", job); mail != "" {
		t.Errorf("the cron job mails %q, want no output", mail)
	}
	if log := h["web-1"].MustRun("secgossip", "audit", "show", "--by", "rotor"); !strings.Contains(log, "gossip key") {
		t.Errorf("got the records %q, want a rotation by the cron job", log)
	}
}

func TestReadmeInstallsLikeTheGuide(t *testing.T) {
	block := regexp.MustCompile("(?s)```sh\n.*?```").FindString(readPage(t, "docs/guides/install.md"))
	if block == "" || !strings.Contains(readPage(t, "README.md"), block) {
		t.Errorf("got a README without the first commands of install.md, want them:\n%s", block)
	}
}

func TestReadmeCreatesTheClusterLikeTheGuide(t *testing.T) {
	readme := readPage(t, "README.md")
	for _, s := range stepsOf(t, "docs/guides/getting-started.md") {
		if !strings.Contains(readme, s.script) {
			t.Errorf("README.md lacks these lines:\n%s", s.script)
		}
	}
}
