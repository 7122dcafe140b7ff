//go:build linux

package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mvdan.cc/sh/v3/syntax"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// lastWords parses a command as a shell does, and returns the last word of each simple command in it.
func lastWords(t *testing.T, command string) (words []string) {
	t.Helper()
	parsed, err := syntax.NewParser().Parse(strings.NewReader(command), "")
	if err != nil {
		t.Errorf("a shell refuses %q: %v", command, err)
		return nil
	}
	syntax.Walk(parsed, func(node syntax.Node) bool {
		if call, ok := node.(*syntax.CallExpr); ok {
			last := call.Args[len(call.Args)-1]
			words = append(words, command[last.Pos().Offset():last.End().Offset()])
		}
		return true
	})
	return words
}

func TestBackquotesHoldCommandsAlone(t *testing.T) {
	at := homedir.Home(filepath.Join(t.TempDir(), "a home; fix: me"))
	if err := os.Mkdir(string(at), 0o700); err != nil {
		t.Fatal(err)
	}
	quote := func(name string) string { return "'" + filepath.Join(string(at), name) + "'" }
	script := filepath.Join(t.TempDir(), "job")
	if err := os.WriteFile(script, []byte("#!/bin/sh\r\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	for setting, want := range map[string]string{
		fmt.Sprintf(`"run": %q`, script):                                 script,
		fmt.Sprintf(`"run": "/bin/true", "client": %q`, at):              "DIR",
		fmt.Sprintf(`"run": "/bin/true", "client": %q`, at+"/none"):      quote("none"),
		fmt.Sprintf(`"run": "/bin/true", "writable": [%q]`, at+"-other"): "'" + string(at) + "-other'",
	} {
		if err := os.WriteFile(at.Config(), []byte(`{"handlers": [{"on": "user:a", `+setting+`}]}`), 0o600); err != nil {
			t.Fatal(err)
		}
		found, _ := CheckHost(t.Context(), at, time.Now())
		var ends []string
		for _, f := range found {
			if f.Code == "" {
				t.Errorf("got %+v, want a code", f)
			}
			quoted := regexp.MustCompile("`([^`]+)`")
			for _, command := range quoted.FindAllStringSubmatch(f.NextStep, -1) {
				ends = append(ends, lastWords(t, command[1])...)
			}
		}
		if !slices.Contains(ends, want) {
			t.Errorf("%s: got %+v, want a command that ends with %s", setting, found, want)
		}
	}
}
