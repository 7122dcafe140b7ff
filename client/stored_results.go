package client

import (
	"context"

	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

// hasLostRun reports whether a host first reported a pending run, and now reports no handler without a
// finished run.
func (r HostResult) hasLostRun(before HostResult) bool {
	return r.State == StateNoHandler && before.State == StateRunning && before.Runs == 0
}

// resolveLostRuns sets the results of the hosts for which hasLostRun was true. A host that stores its results
// on disk has no handler, and had not yet matched the event at first. Any other host counts as restarted.
func (w *eventWait) resolveLostRuns(ctx context.Context, nodes map[string]bool) error {
	if len(nodes) == 0 {
		return nil
	}
	query := rpcauth.QueryRequest{
		Name: rpcauth.OutcomeQuery, Payload: outcome.EncodeQuestion([]outcome.ID{outcome.StorageID()}),
		Timeout: min(w.client.timeout(), progressTimeout),
	}
	_, err := w.client.Ask(ctx, query, QueryCallbacks{Replied: func(r Reply) {
		counts, err := outcome.DecodeAnswer(r.Payload, 1)
		if r.Kind != Answer || err != nil || !nodes[r.Node] {
			return
		}
		result := HostResult{Node: r.Node, State: StateRestarted}
		if counts[0].Runs > 0 {
			result.State = StateNoHandler
		}
		w.setResult(result)
	}})
	return err
}
