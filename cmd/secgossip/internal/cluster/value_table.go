package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

// ValueHost is the state of one host's jobs for a value. It is a row in the table and the JSON output of `get NAME`.
type ValueHost struct {
	Node    string    `json:"node"`
	Value   string    `json:"value"` // input of the latest successful run; empty if none is known
	State   string    `json:"state"`
	Verdict string    `json:"verdict"` // see verdict.Host.Label
	Reason  string    `json:"reason,omitempty"`
	NextRun time.Time `json:"next_run,omitzero"`

	Failure     string `json:"failure,omitempty"`      // why the latest run for a value or an event has failed
	FailedValue string `json:"failed_value,omitempty"` // input of that run

	ExactState verdict.State `json:"-"` // zero in a stopped rollout
}

// ValueHostOf converts the answer of a host.
func ValueHostOf(h client.HostProgress) ValueHost {
	return ValueHost{
		Node: h.Node, Value: string(h.Text), State: h.State, Reason: h.Reason, NextRun: h.NextRun,
		Failure: h.Failure, FailedValue: string(h.FailedText),
		Verdict: h.Label, ExactState: verdict.State(h.Verdict),
	}
}

// RunsText returns the escaped text that the host runs, or "unknown".
func (h ValueHost) RunsText() string {
	if !h.HasKnownText() {
		return "unknown"
	}
	return term.OrDash(h.Value)
}

// HasKnownText reports whether the host runs Value. During a run and after a failure, the handler may have applied
// another text partly.
func (h ValueHost) HasKnownText() bool {
	return h.Failure == "" && h.State != verdict.WordFailed && h.State != verdict.WordRunning && !h.hasOtherRun()
}

// hasOtherRun reports whether Reason describes an active run that is not for the value.
func (h ValueHost) hasOtherRun() bool {
	return h.Reason != "" && (h.ExactState == verdict.Queued || h.ExactState == verdict.Replaced)
}

// Describe returns the state of the host with its details. text is the stored value.
func (h ValueHost) Describe(text string) string {
	state := h.DescribeState(text)
	switch {
	case h.ExactState == verdict.Replaced && h.hasOtherRun():
		return h.Reason
	case h.ExactState == verdict.Spoiled:
		return h.describeFailure() + "; not repeated"
	case h.ExactState == verdict.Retrying:
		state += "; a retry is running"
	case h.ExactState == verdict.Done && h.Value == "":
		state += "; a later event had no payload"
	case h.ExactState == verdict.Replaced:
		state += "; an event ran afterwards"
	}
	return state
}

// DescribeState returns the state of the host with its reason. text is the text to which the state refers.
func (h ValueHost) DescribeState(text string) string {
	state := h.State
	namesText := []string{verdict.WordFailed, verdict.WordRunning, verdict.WordNotRun}
	if slices.Contains(namesText, state) && !h.hasOtherRun() {
		state += " for " + text
	}
	if h.Reason != "" {
		state += ": " + h.Reason
	}
	if pause := time.Until(h.NextRun); pause > 0 {
		state += "; next run in " + scalar.FormatDuration(pause.Truncate(time.Second)+time.Second)
	}
	if h.Failure != "" && (h.State != verdict.WordFailed || h.FailedValue != text) {
		state += "; the latest run " + h.describeFailure()
	}
	return state
}

func (h ValueHost) describeFailure() string {
	if h.FailedValue == "" {
		return "failed for an event without a payload: " + h.Failure
	}
	return fmt.Sprintf("failed for %s: %s", h.FailedValue, h.Failure)
}
