package main

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// A hint with the root key has one form for a laptop, and one for a host.
func TestHintsWithTheRootKeyFitTheHome(t *testing.T) {
	laptop, host := homedir.Home(t.TempDir()), homedir.Home(t.TempDir())
	req := homedir.InitRequest{
		Cluster: "demo", Node: "web-1", Passphrase: []byte("only for a test"), WorkFactor: 15,
	}
	if err := errors.Join(laptop.InitLaptop(t.Context(), req, "web-1", time.Now()),
		host.Init(t.Context(), req, time.Now())); err != nil {
		t.Fatal(err)
	}
	commands := findPrintedCommands(t, "../..")
	t.Chdir(t.TempDir())
	t.Setenv("PATH", t.TempDir()) // --via must not start ssh for a placeholder
	count := 0
	for line := range commands {
		if !strings.Contains(line, "--root-file") && !strings.Contains(line, "issue node %s --role keeper") &&
			!strings.Contains(line, "issue node NAME --role keeper") {
			continue
		}
		count++
		line = sampleValues.Replace(sampleVerbs.Replace("^" + line))
		fix := problem.Here("secgossip " + formatVerb.ReplaceAllString(line, "web-2"))
		for home, isLaptop := range map[homedir.Home]bool{laptop: true, host: false} {
			hint := strings.Trim(new(cli.Env).CopyWithHome(string(home)).LocalizeHint(fix), "`")
			if isForLaptop := strings.Contains(hint, "--via") || strings.Contains(hint, "rotate"); isForLaptop != isLaptop ||
				isLaptop && strings.Contains(hint, "--root-file") {
				t.Errorf("laptop %t: got the hint %q", isLaptop, hint)
			}
			var stderr strings.Builder
			run(strings.Fields(hint)[1:], strings.NewReader(""), io.Discard, &stderr)
			// The command ends at the missing ssh, agent, file or terminal.
			if got := stderr.String(); strings.Contains(got, "not set up") || strings.Contains(got, "unknown flag") ||
				strings.Contains(got, "does not contain the root key") {
				t.Errorf("%s: got %s", hint, got)
			}
		}
	}
	if count < 6 {
		t.Errorf("got %d commands with the root key, want at least 6", count)
	}
}
