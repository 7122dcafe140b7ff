package secgossip

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// problemTexts returns the problems that a host lists.
func (h *host) problemTexts() (texts []string) {
	for _, p := range h.node.ListProblems() {
		texts = append(texts, p.String())
	}
	return texts
}

// awaitProblems waits until a host lists exactly these problems.
func (h *host) awaitProblems(when string, limit time.Duration, want ...string) {
	h.c.t.Helper()
	for begin := time.Now(); !slices.Equal(h.problemTexts(), want); time.Sleep(time.Second) {
		if time.Since(begin) > limit {
			h.c.t.Fatalf("%s: %s lists %q, want %q", when, h.name, h.problemTexts(), want)
		}
	}
}

// Each host lists the problems of all hosts, until they are fixed.
func TestEveryHostListsTheProblemsOfAll(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		var found []Problem
		b.settings = func(config *Config) {
			config.Problems = func() []Problem { return found }
		}
		d.setVersion(7) // too old to report or forward problems
		a.start()
		b.start().join(a)
		d.start().join(a)
		a.awaitProblems("at the start", time.Minute)
		found = []Problem{{What: "handler 0 cannot run", Next: "make it executable", Severity: SeverityWarning}}
		b.node.files.WriteFailures.RecordResult("some file", errors.New("no space left on device"))
		const disk = "files cannot be written: some file (no space left on device)"
		a.awaitProblems("when b has problems", 10*time.Second, "b: "+disk, "b: handler 0 cannot run")
		b.awaitProblems("at the same time", time.Second, disk, "handler 0 cannot run")
		e := c.host("e").start().join(a)
		e.awaitProblems("when it has joined", 40*time.Second, "b: "+disk, "b: handler 0 cannot run")
		found = nil
		b.node.files.WriteFailures.RecordResult("some file", nil)
		for _, h := range []*host{a, b, e} {
			h.awaitProblems("when b is well", 10*time.Second)
		}
	})
}

func TestProblemsOfAHostEndWhenItLeaves(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a").start(), c.host("b")
		b.settings = func(config *Config) {
			config.Problems = func() []Problem { return []Problem{{What: "broken", Severity: SeverityWarning}} }
		}
		b.start().join(a)
		a.awaitProblems("while b runs", time.Minute, "b: broken")
		if err := errors.Join(b.node.Leave(), b.node.Close()); err != nil {
			t.Fatal(err)
		}
		a.awaitProblems("after b has left", 5*time.Second)
	})
}
