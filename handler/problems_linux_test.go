package handler

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler/action"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// deliverLate delivers an event from a minute ago, and waits for its run.
func (h *testHost) deliverLate(name, payload string) {
	deliver(h.engine, Event{
		Kind: KindUser, Name: name, Payload: []byte(payload), LTime: uint64(time.Now().Add(-time.Minute).UnixMilli()),
	})
	receive(h.t, h.results)
}

func TestLateEventWarnsForTwoHoursAndIsThenAdvice(t *testing.T) {
	runHost(t, func(t *testing.T, h *testHost) {
		h.runEvent(KindUser, "deploy", "good")
		h.restart()
		h.deliverLate("deploy", "good")
		for _, step := range []struct {
			pause time.Duration
			want  problem.Severity
		}{
			{2*time.Hour - warningPause, problem.Warning}, {warningPause, problem.Advice}, {21 * time.Hour, problem.Advice},
		} {
			h.restart()
			time.Sleep(step.pause)
			got := h.engine.Problems(nil)
			if len(got) != 1 || got[0].Code != problem.EventLate.Code || got[0].Severity != step.want {
				t.Errorf("at %v: got %+v, expected a late event with the severity %v", time.Now(), got, step.want)
			}
		}
		time.Sleep(time.Hour)
		h.expectProblems("after a day")

		h.runEvent(KindUser, "deploy", "good")
		h.deliverLate("deploy", "good")
		h.runEvent(KindUser, "other", "good")
		h.expectProblems("after another name", "came out of order")
		h.runEvent(KindUser, "deploy", "good")
		h.expectProblems("after the next event")
	})
}

func TestLateAddressCausesNoWarning(t *testing.T) {
	for accepted, want := range map[action.ArgumentType]int{action.Address: 0, action.Choice: 1} {
		spec := newAddressSpec(t, "block", "block", "true")
		a := spec.findAction("block")
		a.Rule = action.ArgumentRule{Type: accepted, Choices: "192.0.2.1 192.0.2.2"}
		spec.AgentActions.WithUser["block"] = a
		runHost(t, func(t *testing.T, h *testHost) {
			h.runEvent(KindUser, "block", "192.0.2.1")
			h.deliverLate("block", "192.0.2.2")
			if got := listProblems(h.engine, problem.EventLate); len(got) != want {
				t.Errorf("%s: got %v, expected %d warnings", accepted, got, want)
			}
		}, spec)
	}
}

func TestProblemsOmitTheCommandLine(t *testing.T) {
	for program, want := range map[string]string{
		"TOKEN=hunter2 /bin/false": "handler user:deploy=... failed",
		"TOKEN=hunter2;false":      "handler user:deploy=... failed",
		"/bin/false":               "handler user:deploy=/bin/false failed",
	} {
		runHost(t, func(t *testing.T, h *testHost) {
			h.runEvent(KindUser, "deploy", "")
			h.expectProblems(program, want)
		}, Spec{Filters: []Filter{{KindUser, "deploy"}}, Program: program})
	}
}

// BenchmarkProblems measures a report with 50,000 undone events. An idle agent derives its warnings again
// only once a minute, at the cost of a changed table.
func BenchmarkProblems(b *testing.B) {
	en := launch(b, Config{Specs: []Spec{everyEvent("/bin/true")}})
	missEvent := func(number int) {
		e := completeEvent(Event{Kind: KindUser, Name: "purge", Payload: fmt.Append(nil, number)})
		en.EndExpired(e, newDelivery(e), outcome.Expired, "")
	}
	for i := range 50_000 {
		missEvent(i)
	}
	if got := en.Problems(nil); len(got) != 1 || !strings.HasPrefix(got[0].What, "50000 events expired") {
		b.Fatalf("got %v, expected a warning about all events", got)
	}
	b.Run("unchanged", func(b *testing.B) {
		for b.Loop() {
			en.Problems(nil)
		}
	})
	b.Run("changed", func(b *testing.B) {
		for b.Loop() {
			missEvent(0)
			en.Problems(nil)
		}
	})
}
