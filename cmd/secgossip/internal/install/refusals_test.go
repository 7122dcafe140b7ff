package install

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

// replayShell answers with the lines of a recording.
type replayShell struct {
	strings.Builder
	lines           []string
	otherCredential string // CheckKey refuses this credential
}

var errOtherKey = errors.New("another key")

func (s *replayShell) Label() string { return "web" }

func (s *replayShell) CheckKey(credential []byte) error {
	if len(credential) > 0 && string(credential) == s.otherCredential {
		return errOtherKey
	}
	return nil
}

func (s *replayShell) ReadLine() (string, error) {
	if len(s.lines) == 0 {
		return "", io.EOF
	}
	line := s.lines[0]
	s.lines = s.lines[1:]
	return line, nil
}

// newFactShell returns a shell that answers with facts, which "|" separates.
func newFactShell(facts string) *replayShell {
	return &replayShell{lines: strings.Split("fact "+strings.ReplaceAll(facts, "|", "|fact "), "|")}
}

func TestMachineWithAnotherKeyGetsNoPackage(t *testing.T) {
	for credential, isRefused := range map[string]bool{"old": true, "new": false, "": false} {
		shell := newFactShell("done|credential " + base64.StdEncoding.EncodeToString([]byte(credential)) + "|done")
		shell.otherCredential = "old"
		_, err := Host{Shell: shell}.Install(t.Context(), Packages{}, 0)
		if errors.Is(err, errOtherKey) != isRefused {
			t.Errorf("%q: got %v, want a refusal of the key: %t", credential, err, isRefused)
		}
	}
}

func TestInstallMakesNoHostWorse(t *testing.T) {
	folder := t.TempDir()
	for _, form := range []string{"deb", "rpm", "tar.gz"} {
		name := filepath.Join(folder, "secgossip_1.0.0_linux_amd64."+form)
		if err := os.WriteFile(name, packProgram(t, []byte("new")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	packages, err := FindPackages(folder)
	if err != nil {
		t.Fatal(err)
	}
	const (
		report   = `form deb|state active|handlers {"unused_files":[{"reason":`
		unsigned = "|done|done|needs-signature yes"
	)
	for _, c := range []struct {
		facts, lastStep, hint string
		isPolicy              bool
	}{
		// Released agents send this text.
		{report + `"the agent would not start again with its settings: a.yaml"}]}`, "describe", `a.yaml". Correct`, false},
		{report + `"a.yaml needs a reload"}]}|done`, "deb", "", false},
		{"form deb|selection hold", "describe", "apt-mark unhold", true},
		{"manager rpm" + unsigned, "rpm", "_amd64.tar.gz", true},
		{"form rpm" + unsigned, "rpm", "--nosignature secgossip_1.0.0_linux_amd64.rpm", true},
		{"manager deb|read-only-usr yes", "describe", "_amd64.tar.gz", false},
		{"read-only-usr yes|read-only-local yes", "describe", "container image", false},
		{"read-only-usr yes|done", "tar", "", false},
		{"manager deb|bits 32|done", "tar", "", false},
	} {
		shell := newFactShell("done|system Linux|processor x86_64|" + c.facts + "|done")
		_, err := Host{Shell: shell, ShowProgress: func(string, bool) {}}.Install(t.Context(), packages, 0)
		if hint := problem.FixOf(err).String(); !strings.Contains(hint, c.hint) || errors.Is(err, ErrPolicy) != c.isPolicy ||
			!strings.HasSuffix(shell.String(), c.lastStep+"\n") {
			t.Errorf("got %v with the hint %q, want %+v", err, hint, c)
		}
	}
}

func TestHostMustBeTheNodeOfItsLine(t *testing.T) {
	line := Identity{"web-1", pki.ClusterID{1}}
	for host, want := range map[Identity]string{
		line: "<nil>", {}: "not in a cluster", {"web-1", pki.ClusterID{2}}: "another cluster", {"db-1", line.Cluster}: `"db-1", not web-1`,
	} {
		if err := (facts{identity: host}).checkIdentity(line); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v: got %v, want %q", host, err, want)
		}
	}
}

func TestScriptPassesBackslashesAndNotesAndWaitsForTheLock(t *testing.T) {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip(err)
	}
	// Functions of the shell replace the programs. The first pause ends the lock.
	const programs = `
systemctl() { echo ActiveState=active; }
secgossip() { printf '%s\n' 'CORP\\ops'; }
rpm() { return 1; }
sleep() { free=yes; }
dpkg() {
	[ "$free" ] && echo 'secgossip: a warning' && return
	echo 'dpkg: error: dpkg frontend lock was locked by /usr/bin/apt-get process with pid 7'
	return 2
}
`
	shell := exec.CommandContext(t.Context(), "sh", "-c", programs+script)
	shell.Stdin = strings.NewReader("describe\ndeb\n")
	got, err := shell.Output()
	for _, want := range []string{`fact members CORP\\ops`, "fact busy yes\nfact note a warning\nfact done\n"} {
		if err != nil || !strings.Contains(string(got), want) {
			t.Errorf("got %s (%v), want %q", got, err, want)
		}
	}
}
