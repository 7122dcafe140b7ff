package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

var program lab.Binary

func TestMain(m *testing.M) { os.Exit(program.Run(m)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newIdleCluster returns a cluster that has a folder, but no homes or agents.
func newIdleCluster(t *testing.T) *cluster {
	t.Helper()
	l, err := lab.New("secgossip", "demo")
	must(t, err)
	t.Cleanup(func() { must(t, l.Remove()) })
	return newCluster(l)
}

func TestFailedDemoExitsWith1AndRemovesItsFolder(t *testing.T) {
	// The stand-in records its --home flag, and fails.
	standIn := filepath.Join(t.TempDir(), "secgossip")
	must(t, os.WriteFile(standIn, []byte("#!/bin/sh\necho \"$2\" >\"$0.home\"\nexit 3\n"), 0o700))
	if code := run([]string{"-bin", standIn}, io.Discard, io.Discard); code != 1 {
		t.Errorf("got exit code %d, want 1", code)
	}
	home, err := os.ReadFile(standIn + ".home")
	must(t, err)
	folder := filepath.Dir(string(home))
	if _, err := os.Lstat(folder); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s: got %v, want %v", folder, err, os.ErrNotExist)
	}
}

func TestMissingProgramChangesNothing(t *testing.T) {
	var stdout, stderr bytes.Buffer
	if code := run([]string{"-bin", filepath.Join(t.TempDir(), "secgossip")}, &stdout, &stderr); code != 1 {
		t.Errorf("got exit code %d, want 1", code)
	}
	if got := stderr.String(); !strings.Contains(got, "make demo") {
		t.Errorf("got %q, want the next step", got)
	}
	if stdout.Len() > 0 {
		t.Errorf("got %q, want nothing", &stdout)
	}
}

func TestDemoFailsIfItsOutputIsClosed(t *testing.T) {
	ctx, fail := context.WithCancelCause(t.Context())
	n := &narrator{output: closedWriter{}, fail: fail}
	n.printLine("hello")
	if err := context.Cause(ctx); !errors.Is(err, os.ErrClosed) {
		t.Errorf("got %v, want %v", err, os.ErrClosed)
	}
}

type closedWriter struct{}

func (closedWriter) Write([]byte) (int, error) { return 0, os.ErrClosed }

func TestUnexpectedRunIsDetected(t *testing.T) {
	c := newIdleCluster(t)
	c.Handlers.UID = 7
	c.greetings[keeper] = []string{"world"}
	const record = "web-1: uid 7: greet world\n"
	for _, content := range []string{
		record,
		"",
		record + record,
		record + "web-1: uid 7: reboot\n",
		"web-1: uid 7: greet wor",
		"web-2: uid 7: greet world\n",
		"web-1: uid 0: greet world\n",
	} {
		must(t, os.WriteFile(c.Output(keeper), []byte(content), 0o600))
		if err := c.checkRecords(c.nodes[0]); (err == nil) != (content == record) {
			t.Errorf("%q: got %v, want success only for %q", content, err, record)
		}
	}
}

func TestAccessOfAHandlerIsDetected(t *testing.T) {
	const (
		readError  = "web-1 | cat: " + keyFile + ": Permission denied\n"
		writeError = "web-1 | tee: " + ownedFile + ": Permission denied\n"
	)
	c := newIdleCluster(t)
	for _, test := range []struct{ stdout, content, want string }{
		{writeError, "", "expected an error for " + keyFile},
		{readError, "", "expected an error for " + ownedFile},
		{readError + writeError, "changed", "the handler wrote"},
	} {
		must(t, os.WriteFile(c.PathOf(ownedFile), []byte(test.content), 0o600))
		err := c.checkAccessDenied(result{stdout: test.stdout})
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%q: got %v, want %q", test.stdout, err, test.want)
		}
	}
}
