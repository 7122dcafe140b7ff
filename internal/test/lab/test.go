package lab

import (
	"errors"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
	"github.com/secgossip/secgossip/internal/test/slow"
)

// lastLines is the number of log lines per agent that are shown when a test fails.
const lastLines = 40

// ForTest creates a lab for a test or benchmark. When the test ends, it kills the remaining agents and
// removes the folder. If the test has failed, it first logs the end of each agent's log.
func (b *Binary) ForTest(t testing.TB, purpose string) *Lab {
	t.Helper()
	slow.SkipUnlessRequested(t)
	bin, err := b.Path()
	if errors.Is(err, ErrNoHistory) {
		missing.Skipf(t, "%v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	l, err := New(bin, purpose)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, n := range l.startedNodes {
			_ = n.Kill() // the agent may have exited already
			if !t.Failed() {
				continue
			}
			lines, _ := ReadLines(l.Log(n.Name)) // the log may not exist
			t.Logf("the log of %s ends:\n%s", n.Name, strings.Join(lines[max(0, len(lines)-lastLines):], "\n"))
		}
		if err := l.Remove(); err != nil {
			t.Error(err)
		}
	})
	return l
}
