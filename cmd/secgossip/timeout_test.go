package main

import (
	"io"
	"testing"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
)

func TestExplicitTimeoutExtendsTheDial(t *testing.T) {
	e := &cli.Env{Stdout: io.Discard, Stderr: io.Discard}
	root := newRootCmd(e)
	root.SetArgs([]string{"version", "--timeout", "12s"})
	if err := root.Execute(); err != nil || e.DialTimeout != 12*time.Second {
		t.Errorf("got %v and %v, want 12s", e.DialTimeout, err)
	}
}
