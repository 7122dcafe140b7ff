package netprocess

import (
	"context"
	"encoding/hex"
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/reply"
	"github.com/secgossip/secgossip/internal/runs/await"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/reconcile"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// awaitAnswerDue delays the answer to a built-in query while the handlers that it asks about are busy. Only
// queries that match outcome.IsHeldQuery wait. awaitAnswerDue returns false if the query ends or the agent
// stops first.
func (p *process) awaitAnswerDue(q secgossip.Query) bool {
	node := p.runner.answers.Load().Node.Load()
	if node == nil || !outcome.IsHeldQuery(q.Name, q.Timeout) {
		return true
	}
	var holder *await.Holder
	var state func() reply.Kind
	switch q.Name {
	case rpcauth.OutcomeQuery:
		holder, state = p.runner.heldOutcomes, func() reply.Kind { return p.runner.outcomeState(q.Payload) }
	case rpcauth.ValueQuery:
		holder, state = p.runner.heldValues, func() reply.Kind { return p.runner.valueState(node, q) }
	default:
		return true
	}
	ctx, cancel := context.WithDeadline(p.ctx, q.Deadline)
	defer cancel()
	return holder.Hold(ctx, q.ClientKey, state, func(kind reply.Kind) {
		_ = node.DelayQuery(q.ID, kind == reply.Busy) // fails only if the query has ended
	})
}

// outcomeState returns reply.Running while handlers have not finished the first event in question, which is a
// list of event IDs. Otherwise it returns reply.Answer.
func (r *runnerClient) outcomeState(question []byte) reply.Kind {
	if len(question) >= len(outcome.ID{}) && r.outcomes.Lookup(outcome.ID(question)).WaitingCount > 0 {
		return reply.Running
	}
	return reply.Answer
}

// valueState returns the state of the handlers for the value in q. That is reply.Busy before they can start,
// reply.Running until they have ended, and then reply.Answer. q.LTime holds the number of the awaited value.
func (r *runnerClient) valueState(node *secgossip.Node, q secgossip.Query) reply.Kind {
	value, _ := node.Value(string(q.Payload))
	if value.Number < q.LTime {
		return reply.Busy
	}
	status, err := callWithLargeResult(r, &link.StatusRequest{Scope: link.ScopeValues})
	if err != nil {
		return reply.Answer
	}
	for _, progress := range status.Values {
		if progress.GetName() != value.Name || progress.GetId() != hex.EncodeToString(value.ID[:]) {
			continue
		}
		switch progress.GetState() {
		case reconcile.StateStarting:
			return reply.Busy
		case reconcile.StateRunning:
			return reply.Running
		}
		return reply.Answer
	}
	return reply.Busy // the runner has not received the value yet
}

// answerOutcomeQuery answers rpcauth.OutcomeQuery.
func (r *runnerClient) answerOutcomeQuery(q secgossip.Query) ([]byte, error) {
	if outcome.IsHeldQuery(q.Name, q.Timeout) {
		return r.outcomes.AnswerHeld(q.Payload)
	}
	return r.outcomes.Answer(q.Payload)
}

// hasNoNotes reports whether the client of q would find no notes and no failure in the runs for a value.
func (r *runnerClient) hasNoNotes(q secgossip.Query, valueID string) bool {
	runs, err := callWithLargeResult(r, &link.OutputRequest{Raw: q.Raw})
	return err == nil && !slices.ContainsFunc(runs, func(run *secgossipv1.RunOutput) bool {
		return run.GetId() == valueID && (run.GetIncomplete() || run.GetFailed() || run.GetActive())
	})
}
