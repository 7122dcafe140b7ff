package handler

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
)

// testHost is an Engine in virtual time. Its handlers copy the payload to standard error, and succeed for "good".
type testHost struct {
	*testDisk
	t       *testing.T
	config  Config
	results chan Result
}

// pickyProgram is the program of a testHost.
const pickyProgram = `read text; echo "said $text" >&2; [ "$text" = good ]`

// runHost calls test in virtual time. By default, the host has one handler for every event.
func runHost(t *testing.T, test func(*testing.T, *testHost), specs ...Spec) {
	needConfinement(t)
	if len(specs) == 0 {
		specs = []Spec{{Name: "job", Filters: []Filter{{Kind: kindAny}}, Program: pickyProgram}}
	}
	synctest.Test(t, func(t *testing.T) {
		h := &testHost{testDisk: newDisk(t), t: t, results: make(chan Result, 100)}
		h.config = Config{Specs: specs, OnResult: func(r Result) { h.results <- r }}
		h.restart()
		test(t, h)
	})
}

func (h *testHost) restart() { h.launch(h.t, h.config) }

// runEvent delivers a new event, and waits for one run. A second passes before and after the run.
func (h *testHost) runEvent(kind Kind, name, payload string) Event {
	h.t.Helper()
	time.Sleep(time.Second)
	e := Event{
		Kind: kind, Name: name, Payload: []byte(payload), Principal: "alice", LTime: uint64(time.Now().UnixMilli()),
	}
	if kind == KindValue {
		e = completeEvent(e)
	}
	e = deliver(h.engine, e)
	receive(h.t, h.results)
	time.Sleep(time.Second)
	return e
}

// expectProblems checks that there is one problem for each text, which its description contains.
func (h *testHost) expectProblems(when string, texts ...string) {
	h.t.Helper()
	got := mapSlice(h.engine.Problems(nil), func(p problem.Problem) string { return p.What })
	if !slices.EqualFunc(got, texts, strings.Contains) {
		h.t.Errorf("%s: got the problems %q, expected %q", when, got, texts)
	}
}
