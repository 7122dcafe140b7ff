package manual

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestGuidesAreOneStory(t *testing.T) {
	h := newHostsWithSSH(t)
	laptop := h["laptop"]
	h["ci"] = laptop // a CI job needs only the program and its secret
	names := addresses["web-1"] + " one.example.org\n" + addresses["web-2"] + " two.example.org\n"
	laptop.Write("etc/hosts", "127.0.0.1 localhost machine\n"+names, 0o644)
	h.createClusterFromLaptop(t)
	h.runSections(t, startPage, nil, "Fire an event", "Add a job")
	h.runSections(t, keysPage, nil, "Rotate the gossip key", "Rotate from cron", "Proof for an auditor")
	h.runPage(t, peoplePage)
	h.runSections(t, jobsPage, nil, "Protect a job from a stolen keeper")
	h.onLaptop(1, "secgossip --home alice event greet team", "web-1: not run", "does not list this client as a signer")

	_, job, _ := strings.Cut(readPage(t, keysPage), " * * * ")
	job, _, _ = strings.Cut(job, "\n")
	if mail := laptop.MustRun("env", "PATH=/usr/bin:/bin", "sh", "-c", job); mail != "" {
		t.Errorf("the cron job mails %q, want no output", mail)
	}
	if log := h["web-1"].MustRun("secgossip", "audit", "show", "--by", "rotor"); !strings.Contains(log, "gossip key") {
		t.Errorf("got the records %q, want a rotation by the cron job", log)
	}
}

func TestReadmeInstallsLikeTheGuide(t *testing.T) {
	block := regexp.MustCompile("(?s)```sh\n.*?```").FindString(readPage(t, startPage))
	if block == "" || !strings.Contains(readPage(t, "README.md"), block) {
		t.Errorf("got a README without the first commands of the guide, want them:\n%s", block)
	}
}

func TestReadmeCreatesTheClusterLikeTheGuide(t *testing.T) {
	readme := readPage(t, "README.md")
	for _, s := range stepsOf(t, startPage) {
		if slices.Contains(firstSections, s.section) && !strings.Contains(readme, s.script) {
			t.Errorf("README.md lacks these lines:\n%s", s.script)
		}
	}
}
