package verdict

import (
	"slices"
	"strings"
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// recordWith returns the record of an event whose jobs have these states.
func recordWith(states string) *secgossipv1.EventState {
	event := &secgossipv1.EventState{HasRecord: true}
	for state := range strings.FieldsSeq(states) {
		event.Jobs = append(event.Jobs, &secgossipv1.JobState{State: state, HasRun: state == "stopped"})
	}
	return event
}

func TestCommandsKeepTheirWordsAndExitCodesForAnEvent(t *testing.T) {
	for states, want := range map[string]string{ // event, top, exit codes of event and handlers outcome
		"":                 "no handler, no handler, 0, 0",
		"done unknown":     "unknown, unknown, 5, 5",
		"done unchecked":   "unknown, unknown, 5, 5",
		"done paused":      "unknown, unknown, 5, 5",
		"done payload":     "unknown, unknown, 5, 5",
		"done done":        "done, done, 0, 0",
		"done begun":       "running, running, 5, 5",
		"requeued":         "running, running, 5, 5",
		"unknown failed":   "failed, failed, 1, 1",
		"done stopped":     "stopped, failed, 1, 1",
		"stopped failed":   "failed, failed, 1, 1",
		"failed queued":    "running, failed, 5, 5",
		"done dropped":     "not run, failed, 1, 1",
		"stalled":          "not run, failed, 1, 1",
		"removed":          "not run, failed, 1, 1",
		"done interrupted": "restarted, failed, 5, 5",
		"done expired":     "restarted, failed, 5, 5",
		"expired":          "not received, failed, 5, 5",
	} {
		if got := describe(OfEvent(recordWith(states), false), Event, Outcome); got != want {
			t.Errorf("%q: got %q, want %q", states, got, want)
		}
	}
	if got := OfEvent(new(secgossipv1.EventState), false).State; got != RecordLost {
		t.Errorf("without a record: got %q, want an unknown result", got.Word())
	}
}

func TestEachStateAndRefusalOfARecordHasAVerdict(t *testing.T) {
	for _, state := range []outcome.State{
		outcome.Queued, outcome.Requeued, outcome.Begun, outcome.Done, outcome.Failed, outcome.Stopped, outcome.Interrupted,
		outcome.Dropped, outcome.Removed, outcome.Expired, outcome.Stalled, outcome.Unchecked,
	} {
		if got := OfJob(&secgossipv1.JobState{State: string(state)}).State; !slices.Contains(byUrgency, got) || got == RecordLost {
			t.Errorf("%s: got the state %d, expected a known state with an urgency", state, got)
		}
	}
	for refusal, expected := range map[outcome.Refusal]State{
		outcome.RefusedSigner: Unlisted, outcome.RefusedPayload: HasPayload, outcome.RefusedHosts: TooWide,
		outcome.RefusedQueue: Skipped,
	} {
		if got := OfJob(&secgossipv1.JobState{State: "dropped", Refusal: string(refusal)}).State; got != expected {
			t.Errorf("%s: got the state %d, expected %d", refusal, got, expected)
		}
	}
}

func TestReasonComesFromTheRecord(t *testing.T) {
	for expected, jobs := range map[string][]*secgossipv1.JobState{
		"removed from the queue by op": {{State: "done"}, {State: "stopped", Reason: "removed from the queue by op"}},
		"exit code 2":                  {{State: "begun"}, {State: "dropped"}, {State: "failed", Reason: "exit code 2"}},
		"no such file":                 {{State: "queued", Blocked: true, Reason: "no such file"}},
		"its queue was full":           {{State: "dropped", Refusal: "queue"}}, // the client may not read the reason
		"":                             {{State: "done", Reason: "an operation was denied"}},
	} {
		if got := OfEvent(&secgossipv1.EventState{HasRecord: true, Jobs: jobs}, false).Reason; got != expected {
			t.Errorf("got %q, expected %q", got, expected)
		}
	}
}

func TestHostMustHaveTheJobIfItIsNamedOrHasAFile(t *testing.T) {
	for _, c := range []struct {
		isNamed, hasFile bool
		expected         string
	}{
		{false, false, "no handler, no handler, 0, 0"},
		{true, false, "no handler, no handler, 1, 1"},
		{false, true, "no handler, no handler, 1, 1"},
	} {
		host := OfEvent(&secgossipv1.EventState{HasRecord: true, HasUnusableFile: c.hasFile}, c.isNamed)
		hint := Event.Hint(Subject{}, host.State).String()
		if got := describe(host, Event, Outcome); got != c.expected || host.State.IsOK() == strings.Contains(hint, "apply") {
			t.Errorf("%+v: got %q with the hint %q, expected a hint with apply for a failure", c, got, hint)
		}
	}
}

func TestCopyMakesOnlyASuccessUnknown(t *testing.T) {
	for states, expected := range map[string]string{"done": "unknown, unknown, 5, 5", "failed": "failed, failed, 1, 1"} {
		if got := describe(OfEvent(recordWith(states), false).ForCopy(), Event, Set); got != expected {
			t.Errorf("%s: got %q, expected %q", states, got, expected)
		}
	}
}

func TestNoHintRepeatsAJobThatMayHaveRun(t *testing.T) {
	for _, state := range []State{Outdated, Copied} {
		if hint := Event.Summarize(Subject{}, map[string]State{"a": state}).Hint.String(); strings.Contains(hint, "fire the event again") {
			t.Errorf("got %q, expected no offer to fire again", hint)
		}
	}
	if got := CountJobs(recordWith("failed unknown")); got.Runs <= got.Failures {
		t.Errorf("got %+v, expected that the unknown job counts as a run", got)
	}
}
