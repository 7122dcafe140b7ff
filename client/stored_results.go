package client

import (
	"context"

	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

// hasVanished reports whether a host reports no handler after it has reported a waiting handler, but no run.
func (r HostResult) hasVanished(before HostResult) bool {
	return r.State == StateNoHandler && before.State == StateRunning && before.Runs == 0
}

// resolveVanished sets the results of the hosts for which hasVanished was true. An event also counts as waiting until
// the host has matched it against its handlers. So only a host that does not store its results can have restarted.
func (w *eventWait) resolveVanished(ctx context.Context, nodes map[string]bool) error {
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
