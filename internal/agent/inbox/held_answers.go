package inbox

import (
	"context"
	"encoding/hex"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/reply"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/secgossip"
)

// blockedInterval is the pause between two tests whether the handlers for an awaited event can run. A handler that
// recovers before the first test ends no wait.
const blockedInterval = time.Second

// AwaitAnswerDue delays the answer to an rpcauth.WaitQuery while the handlers that it asks about are busy. It returns
// false if the query or ctx ends first.
func (in *Inbox) AwaitAnswerDue(ctx context.Context, node *secgossip.Node, q secgossip.Query) bool {
	asked, err := question.ParseReport(q.Payload)
	if err != nil {
		return true
	}
	ctx, cancel := context.WithDeadline(ctx, q.Deadline)
	defer cancel()
	report := func(kind reply.Kind) {
		_ = node.DelayQuery(q.ID, kind == reply.Busy) // fails only if the query has ended
	}
	if events := asked.GetEvents(); len(events) > 0 {
		return in.heldOutcomes.Hold(ctx, q.ClientKey, in.watchEvent(outcome.ID(events[0])), report)
	}
	return in.heldValues.Hold(ctx, q.ClientKey, func() reply.Kind { return in.valueState(node, asked) }, report)
}

// arrivalWait is how long a held query waits for an event of which the host has no record. A host that has just
// returned gets the query first, and then the events that it has missed.
const arrivalWait = 5 * time.Second

// watchEvent returns a function that returns the state of the handlers for an event. That is reply.Running until they
// have ended or a test finds that they cannot run, and then reply.Answer.
func (in *Inbox) watchEvent(id outcome.ID) func() reply.Kind {
	askedAt, testedAt := time.Now(), time.Now()
	return func() reply.Kind {
		request := &link.StateRequest{Event: id, TestsHandlers: time.Since(testedAt) >= blockedInterval}
		if request.TestsHandlers {
			testedAt = time.Now()
		}
		isAccepted := in.acceptedEvents.hasEvent(id) // before the call, as in readReport
		event, err := link.Call(context.Background(), in.link, stateTimeout, request)
		mayArrive := !event.GetHasRecord() && (isAccepted || time.Since(askedAt) < arrivalWait)
		if err != nil || mayArrive || verdict.OfEvent(event, false).State.IsPending() {
			return reply.Running
		}
		return reply.Answer
	}
}

// valueState returns the state of the handlers for an awaited value. That is reply.Busy before they can start,
// reply.Running until they have ended, and then reply.Answer.
func (in *Inbox) valueState(node *secgossip.Node, asked *secgossipv1.RunQuestion) reply.Kind {
	value, _ := node.Value(asked.GetName())
	if value.Number < asked.GetValueNumber() {
		return reply.Busy
	}
	states, err := in.runner.ListValueStates()
	if err != nil {
		return reply.Answer
	}
	stored := &secgossipv1.Value{Id: hex.EncodeToString(value.ID[:]), Text: value.Text}
	switch state := verdict.OfValue(findProgress(states, asked.GetName()), stored).State; {
	case state == verdict.Starting, state == verdict.OtherValue: // the runner may not have the value yet
		return reply.Busy
	case state.IsPending():
		return reply.Running
	}
	return reply.Answer
}

// findProgress returns the entry for a name, or nil.
func findProgress(states []*secgossipv1.ValueProgress, name string) *secgossipv1.ValueProgress {
	for _, progress := range states {
		if progress.GetName() == name {
			return progress
		}
	}
	return nil
}
