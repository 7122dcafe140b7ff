package logs

import (
	"bytes"
	"strings"
	"testing"
)

func TestLogOfTheStartComesAfterTheBanner(t *testing.T) {
	var out bytes.Buffer
	g := NewGate(Log{Output: &out})
	g.Write([]byte("one\n"))
	g.Write([]byte("two\n"))
	if out.Len() > 0 {
		t.Errorf("%q was written before the banner", out.String())
	}
	out.WriteString("banner\n")
	g.Release()
	g.Release() // a second Release is harmless
	g.Write([]byte("three\n"))
	if got, want := out.String(), "banner\none\ntwo\nthree\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestGateHoldsNoMoreThanItsBound(t *testing.T) {
	var out bytes.Buffer
	g := NewGate(Log{Output: &out})
	line := strings.Repeat("x", 1000) + "\n"
	for range 2 * maxGateBuffer / len(line) {
		g.Write([]byte(line))
	}
	if len(g.buffer) > maxGateBuffer || out.Len() == 0 {
		t.Errorf("%d bytes are held, %d were written", len(g.buffer), out.Len())
	}
}
