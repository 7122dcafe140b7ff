package netprocess

import (
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/reconcile"
	"github.com/secgossip/secgossip/secgossip"
)

// maxLatestEvents is the maximum number of names in latestEvents.
const maxLatestEvents = 1024

// latestEvents holds the latest received event of each name, if its payload could be the text of a value. A rollout
// uses it to detect a rollback event whose handlers have not finished. The zero value is ready to use.
type latestEvents struct {
	mu     sync.Mutex
	byName map[string]reconcile.Event
}

// note records an event. If there are too many names, it forgets an arbitrary name.
func (l *latestEvents) note(name string, ltime uint64, payload []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known, isKnown := l.byName[name]
	if !reconcile.IsText(payload) || ltime < known.LTime {
		return
	}
	if l.byName == nil {
		l.byName = make(map[string]reconcile.Event)
	}
	if !isKnown && len(l.byName) == maxLatestEvents {
		for other := range l.byName {
			delete(l.byName, other)
			break
		}
	}
	l.byName[name] = reconcile.Event{LTime: ltime, Text: slices.Clone(payload)}
}

func (l *latestEvents) lookUp(name string) reconcile.Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byName[name]
}

// answerValueQuery answers rpcauth.ValueQuery. If q.Ack is set, the answer also contains the run history or,
// for a query to a few named hosts, the output of the runs. Ack serves as this flag because older members
// would not forward a query with a new field.
func (r *runnerClient) answerValueQuery(q secgossip.Query) ([]byte, error) {
	if outcome.IsHeldQuery(q.Name, q.Timeout) && !q.Ack {
		// A completed value needs no list of unused files.
		progress, err := r.readProgress(string(q.Payload), link.ScopeHandlers)
		if err == nil && progress.GetState() == reconcile.StateDone {
			progress.NoNotes = r.hasNoNotes(q, progress.GetId())
			return proto.Marshal(progress)
		}
	}
	progress, err := r.readProgress(string(q.Payload), link.ScopeAll)
	switch {
	case err != nil || !q.Ack:
	case len(q.Nodes) == 0:
		progress.History, err = callWithLargeResult(r, &link.HistoryRequest{Name: string(q.Payload)})
	case len(q.Nodes) <= reconcile.MaxOutputHosts:
		progress.Runs, err = callWithLargeResult(r, &link.OutputRequest{Raw: q.Raw})
	}
	if err != nil {
		return nil, err
	}
	return proto.Marshal(progress)
}

// ValueProgress returns the state of the handlers for the named value, with the history of their runs.
func (r *runnerClient) ValueProgress(name string) (*secgossipv1.ValueProgress, error) {
	progress, err := r.readProgress(name, link.ScopeAll)
	if err == nil {
		progress.History, err = callWithLargeResult(r, &link.HistoryRequest{Name: name})
	}
	return progress, err
}

// readProgress returns the state of the handlers for the named value.
func (r *runnerClient) readProgress(name string, scope link.StatusScope) (*secgossipv1.ValueProgress, error) {
	status, err := callWithLargeResult(r, &link.StatusRequest{Scope: scope})
	if err != nil {
		return nil, err
	}
	progress := &secgossipv1.ValueProgress{Name: name}
	for _, value := range status.Values {
		if value.GetName() == name {
			progress = value
		}
	}
	explainMissingHandler(progress, &status)
	facts := new(secgossipv1.RolloutFacts)
	for _, h := range status.Handlers {
		spec := specOfFilters(h.Record.GetFilters())
		if spec.Matches(handler.Event{Kind: handler.KindValue, Name: name}) {
			latest := r.latestEvents.lookUp(name)
			facts.HasValueHandler, facts.EventLtime, facts.EventText = true, latest.LTime, latest.Text
			if !spec.Matches(handler.Event{Kind: handler.KindUser, Name: name}) {
				facts.LacksEventFilter = true
			}
		}
	}
	progress.Rollout = facts
	return progress, nil
}
