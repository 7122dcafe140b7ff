package netprocess

import (
	"context"
	"encoding/hex"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/reply"
	"github.com/secgossip/secgossip/internal/runs/await"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/reconcile"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// holdAnswer waits until the answer to a built-in query is due. It returns false if the query or the agent ends first.
// Only a held query waits: see package await.
func (p *process) holdAnswer(q secgossip.Query) bool {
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

// outcomeState returns reply.Running while handlers have not finished the first event of a question.
func (r *runnerClient) outcomeState(question []byte) reply.Kind {
	if len(question) >= len(outcome.ID{}) && r.outcomes.Lookup(outcome.ID(question)).WaitingCount > 0 {
		return reply.Running
	}
	return reply.Answer
}

// valueState returns reply.Busy until the handlers can start for a value, and reply.Running until they have ended. The
// Lamport time of the query is the number of the awaited value.
func (r *runnerClient) valueState(node *secgossip.Node, q secgossip.Query) reply.Kind {
	value, _ := node.Value(string(q.Payload))
	if value.Number < q.LTime {
		return reply.Busy
	}
	status, err := callWithLargeResult(r, &link.StatusRequest{IsOnlyValues: true})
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
