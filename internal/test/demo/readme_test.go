package main

import (
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/internal/test/lab"
	"github.com/secgossip/secgossip/internal/test/missing"
)

var program lab.Binary

func TestMain(m *testing.M) { os.Exit(program.Run(m)) }

// The test runs each command of the README's console blocks on a terminal, with the demo's cluster. The README may omit
// lines.
func TestReadmeShowsRealOutput(t *testing.T) {
	if testing.Short() {
		t.Skip("starts three agents: make full runs it")
	}
	if _, err := exec.LookPath("script"); err != nil {
		missing.Skipf(t, "%v", err)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	readme, err := os.ReadFile("../../../README.md")
	must(err)
	l := program.ForTest(t, "readme")
	f, err := newFolder(l.Bin, l.PathOf("mem.txt"))
	must(err)
	defer f.removeFolders()
	c := newCluster(f)
	defer lab.StopAll(c.nodes)
	must(startCluster(t.Context(), &narrator{output: io.Discard}, c))
	must(c.IssueClient(t.Context(), keeper, "alice", "members:read", "keys:rotate", "event:flush"))

	examples := regexp.MustCompile("(?m)^\\$ secgossip (.*)\n([^$`]*)").FindAllStringSubmatch(string(readme), -1)
	if len(examples) == 0 {
		t.Fatal("README.md has no commands with output, want some")
	}
	for _, example := range examples {
		args := append([]string{"--home", c.PathOf("alice"), "--rpc-addr", c.nodes[0].RPC}, strings.Fields(example[1])...)
		command := shell.Quote(c.Bin)
		for _, arg := range args {
			command += " " + shell.Quote(arg)
		}
		terminal := exec.CommandContext(t.Context(), "script", "-qc", "stty cols 200 -onlcr; "+command, os.DevNull)
		terminal.Env = append(os.Environ(), "SHELL=/bin/sh", "NO_COLOR=1")
		output, _ := terminal.CombinedOutput() // some examples fail
		for line := range strings.Lines(example[2]) {
			if !strings.Contains(normalizeOutput(string(output)), normalizeOutput(line)) {
				t.Errorf("README.md shows %q, but `secgossip %s` prints:\n%s", line, example[1], output)
			}
		}
	}
}

// normalizeOutput removes durations, addresses, fingerprints and the widths of columns, which differ between runs.
func normalizeOutput(text string) string {
	text = regexp.MustCompile(`[\d.]+ m?s\b|[\d.]+:\d+|[0-9a-f]{8,}`).ReplaceAllString(text, "")
	return regexp.MustCompile(` +`).ReplaceAllString(strings.ReplaceAll(text, "\n", " \n"), " ")
}
