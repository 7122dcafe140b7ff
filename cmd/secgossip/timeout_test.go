package main

import (
	"io"
	"testing"
	"time"
)

func TestExplicitTimeoutExtendsTheDial(t *testing.T) {
	e := &env{stdout: io.Discard, stderr: io.Discard}
	root := newRootCmd(e)
	root.SetArgs([]string{"version", "--timeout", "12s"})
	if err := root.Execute(); err != nil || e.dialTimeout != 12*time.Second {
		t.Errorf("got %v and %v, want 12s", e.dialTimeout, err)
	}
}
