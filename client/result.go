package client

import "github.com/secgossip/secgossip/internal/runs/outcome"

// HostResult is the result of an event on one host.
type HostResult struct {
	Node     string `json:"node"`
	State    string `json:"state"`    // StateDone, StateFailed or another constant of that group
	Runs     uint32 `json:"runs"`     // finished handler runs
	Failures uint32 `json:"failures"` // finished runs that failed
}

// These are the states of a HostResult.
const (
	StateDone        = "done"         // all handlers succeeded
	StateNoHandler   = "no handler"   // the host has no matching handler, or is a Go program
	StateFailed      = "failed"       // a handler failed
	StateNotRun      = "not run"      // a matching handler will never run
	StateRestarted   = "restarted"    // the agent restarted while handlers were running or queued
	StateNotReceived = "not received" // the host is down or unreachable; it runs the event if it returns in time
	StateWaiting     = "waiting"      // the host has not confirmed the event yet
	StateUnknown     = "unknown"      // the host received the event, but has reported no result
	StateRunning     = "running"      // a handler is running or queued
)

// IsOK reports whether the host has finished the event without a failure. A host without a handler counts as finished.
func (r HostResult) IsOK() bool { return r.State == StateDone || r.State == StateNoHandler }

// resultOf returns the result for the handler counts of a host.
func resultOf(node string, counts outcome.Outcome) HostResult {
	result := HostResult{Node: node, State: StateDone, Runs: counts.Runs, Failures: counts.Failures}
	switch {
	case counts.WaitingCount > 0:
		result.State = StateRunning
	case counts.Failures > 0:
		result.State = StateFailed
	case counts.MissedCount > 0 && counts.Runs > 0:
		result.State = StateRestarted
	case counts.MissedCount > 0:
		result.State = StateNotReceived
	case counts.DroppedCount+counts.RemovedCount > 0:
		result.State = StateNotRun
	case counts.Runs == 0:
		result.State = StateNoHandler
	}
	return result
}

// mergeEarlier combines a host's new result with its previous result. An older agent forgets its results when
// it restarts, and then reports "no handler".
func (r HostResult) mergeEarlier(before HostResult) HostResult {
	switch {
	case r.State != StateNoHandler, before.State == StateUnknown:
		return r
	case before.State == StateRunning:
		before.State = StateRestarted
	}
	return before
}

// hasLostRun reports whether a host first reported a pending run, and now reports no handler without a
// finished run.
func (r HostResult) hasLostRun(before HostResult) bool {
	return r.State == StateNoHandler && before.State == StateRunning && before.Runs == 0
}
