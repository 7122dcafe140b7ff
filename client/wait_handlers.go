package client

import (
	"context"

	"github.com/secgossip/secgossip/internal/runs/await"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

// handlerWait implements await.Tracker for the handlers of an event.
type handlerWait struct {
	*eventWait

	// doubtful holds the hosts that have newly reported no handler. An older agent may have answered before it matched
	// the event to its handlers, so these hosts are asked once more.
	doubtful   map[string]bool
	lostRuns   map[string]bool // hosts for which hasLostRun was true
	unanswered map[string]bool // hosts that gave no valid answer to a query

	// programs holds the hosts that may be Go programs with an older library. It is nil until the members were listed.
	programs map[string]bool
}

// awaitHandlers waits until the handlers have finished on the hosts that received the event, or until the deadline.
func (w *eventWait) awaitHandlers(ctx context.Context, id outcome.ID) error {
	tracker := &handlerWait{
		eventWait: w,
		doubtful:  make(map[string]bool), lostRuns: make(map[string]bool), unanswered: make(map[string]bool),
	}
	if len(tracker.Pending()) == 0 && !w.isForAllHosts {
		return nil
	}
	query := rpcauth.QueryRequest{Name: rpcauth.OutcomeQuery, Payload: outcome.EncodeQuestion([]outcome.ID{id})}
	agent := waitAgent{client: w.client, query: query}
	if err := await.Wait(ctx, agent, tracker, w.deadline); err != nil {
		return err
	}
	return await.Poll(ctx, agent, tracker) // fetch the current counts of the hosts that are still pending
}

func (w *handlerWait) isPending(node string) bool {
	state := w.hosts[node].State
	return state == StateUnknown || state == StateRunning || w.doubtful[node]
}

// Pending implements await.Tracker.
func (w *handlerWait) Pending() (names []string) {
	for name := range w.hosts {
		if w.isPending(name) {
			names = append(names, name)
		}
	}
	return names
}

// NoteReply implements await.Tracker.
func (w *handlerWait) NoteReply(r Reply) bool {
	before := w.hosts[r.Node]
	counts, err := outcome.DecodeWaitAnswer(r.Payload)
	switch {
	case r.Kind != Running && (r.Kind != Answer || err != nil):
		return false
	case !w.isPending(r.Node):
	case r.Kind == Running:
		before.State = StateRunning
		delete(w.doubtful, r.Node)
		w.setResult(before)
	case resultOf(r.Node, counts).hasLostRun(before):
		w.lostRuns[r.Node] = true
	default:
		result := resultOf(r.Node, counts).mergeEarlier(before)
		w.doubtful[r.Node] = result.State != before.State &&
			(result.State == StateNoHandler || result.State == StateRestarted)
		delete(w.lostRuns, r.Node)
		w.setResult(result)
		if result.State == StateDone && !counts.HasNotes && w.onNotice != nil {
			w.onNotice(r.Node, NoNotes)
		}
	}
	return true
}

// NoteUnanswered implements await.Tracker. A Go program with an older library answers no query, and has no handlers.
func (w *handlerWait) NoteUnanswered(ctx context.Context, node string, isReached bool) {
	delete(w.doubtful, node)
	if isReached && w.unanswered[node] && w.hosts[node].State == StateUnknown && w.mayBeOlderProgram(ctx, node) {
		w.setResult(HostResult{Node: node, State: StateNoHandler})
	}
	w.unanswered[node] = true
}

// NoteChange implements await.Tracker. A host that is down stays pending, because it may return with its result.
func (w *handlerWait) NoteChange(_ context.Context, c await.Change) error {
	for _, name := range c.Absent {
		delete(w.doubtful, name)
		if w.isPending(name) && w.onNotice != nil {
			w.onNotice(name, HostDown)
		}
	}
	for _, name := range c.Started {
		if _, isListed := w.hosts[name]; w.isForAllHosts && !isListed {
			w.setResult(HostResult{Node: name, State: StateUnknown})
		}
	}
	return nil
}

// PrepareRound implements await.Tracker. It sets the results of the hosts in lostRuns. A host that stores its results
// on disk has no handler, and had not yet matched the event at first. Any other host counts as restarted.
func (w *handlerWait) PrepareRound(ctx context.Context) error {
	if len(w.lostRuns) == 0 {
		return nil
	}
	query := rpcauth.QueryRequest{
		Name: rpcauth.OutcomeQuery, Payload: outcome.EncodeQuestion([]outcome.ID{outcome.StorageID()}),
		Timeout: min(w.client.timeout(), progressTimeout),
	}
	_, err := w.client.Ask(ctx, query, QueryCallbacks{Replied: func(r Reply) {
		counts, err := outcome.DecodeAnswer(r.Payload, 1)
		if r.Kind != Answer || err != nil || !w.lostRuns[r.Node] {
			return
		}
		result := HostResult{Node: r.Node, State: StateRestarted}
		if counts[0].Runs > 0 {
			result.State = StateNoHandler
		}
		w.setResult(result)
	}})
	for name := range w.lostRuns {
		w.doubtful[name] = w.hosts[name].State != StateRunning
	}
	clear(w.lostRuns)
	return err
}

// mayBeOlderProgram reports whether a host may be a Go program with an older library. If the client may not list
// members, it returns false.
func (w *handlerWait) mayBeOlderProgram(ctx context.Context, node string) bool {
	if w.programs == nil {
		w.programs = make(map[string]bool)
		members, _ := w.client.Members(ctx, MemberFilter{})
		for _, m := range members {
			w.programs[m.GetName()] = outcome.MayBeOlderProgram(m.GetProtocol(), m.GetRelease())
		}
	}
	return w.programs[node]
}
