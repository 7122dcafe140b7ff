package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

const (
	// statusPollInterval is the polling interval for members and health. After a member or epoch event, the watcher
	// polls after only shortPollDelay. That short delay lets one poll cover many events.
	statusPollInterval = 5 * time.Second
	shortPollDelay     = time.Second
	// outcomePollInterval is the interval between queries for the outcomes of new events. Every host
	// answers each query.
	outcomePollInterval = 5 * time.Second
	// maxWatchedEvents is the number of recent events that the view stores. It is the size of an agent's history.
	maxWatchedEvents = 2000
	// outcomesPause is the pause between two queries for the outcomes of a long history.
	outcomesPause = 200 * time.Millisecond
)

// Watcher keeps a Snapshot up to date by polling the agent and following its events.
type Watcher struct {
	session  *session.Session
	ChangeCh chan struct{} // signals that the view has changed
	members  chan struct{} // signals that the members or the epoch have changed

	mu   sync.Mutex
	view Snapshot
}

// NewWatcher returns a Watcher with an empty Snapshot. It makes no call.
func NewWatcher(s *session.Session) *Watcher {
	return &Watcher{
		session: s, ChangeCh: make(chan struct{}, 1), members: make(chan struct{}, 1),
		view: Snapshot{Events: []Event{}},
	}
}

// Snapshot returns the current view. Later updates do not modify the result.
func (w *Watcher) Snapshot() Snapshot {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.view
}

func (w *Watcher) updateView(f func(view *Snapshot)) {
	w.mu.Lock()
	f(&w.view)
	w.mu.Unlock()
	pace.WakeLoop(w.ChangeCh)
}

// Run polls the agent and follows its events until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	var workers sync.WaitGroup
	workers.Go(func() {
		w.keepStreaming(ctx, w.readEvents, func(view *Snapshot, problem string) {
			view.MissingEventsReason = problem
		})
	})
	workers.Go(func() { w.pollOutcomes(ctx) })
	workers.Go(func() { w.pollValues(ctx) })
	defer workers.Wait()
	for ctx.Err() == nil {
		_ = w.AskStatus(ctx) // AskStatus stores the error in the view
		select {
		case <-ctx.Done():
		case <-time.After(statusPollInterval):
		case <-w.members:
			retry.Sleep(ctx, shortPollDelay)
		}
	}
}

// keepStreaming calls read again whenever the stream ends, and passes the reason to note. It returns when ctx
// ends or the client lacks the grant.
func (w *Watcher) keepStreaming(
	ctx context.Context, read func(context.Context) error, note func(view *Snapshot, problem string),
) {
	for ; ctx.Err() == nil; retry.Sleep(ctx, statusPollInterval) {
		err := read(ctx)
		if ctx.Err() != nil {
			return
		}
		// Retry after an authentication error, because a client whose keeper was revoked may still be renewed.
		forbidden := connect.CodeOf(err) == connect.CodePermissionDenied
		problem := rpc.ErrorText(err)
		if forbidden {
			problem = describeMissingGrant(rpcauth.Monitor)
		}
		w.updateView(func(view *Snapshot) { note(view, problem) })
		if forbidden {
			return
		}
	}
}

func (w *Watcher) readEvents(ctx context.Context) error {
	stream, err := w.session.StreamEvents(ctx, &secgossipv1.StreamEventsRequest{History: true})
	isFirst := true
	return session.ReadAll(w.session, stream, err, func(batch *secgossipv1.StreamEventsResponse) error {
		w.updateView(func(view *Snapshot) {
			if isFirst && len(batch.GetRecords()) > 0 {
				view.Events = nil // after a reconnect, the history contains these events again
			}
			isFirst = false
			view.MissingEventsReason = ""
			if batch.GetDropped() > 0 {
				view.MissingEventsReason = "too many events: some are not shown"
			}
			view.Events = addEvents(view.Events, batch.GetRecords())
		})
		if slices.ContainsFunc(batch.GetRecords(), func(r *secgossipv1.EventRecord) bool {
			return r.GetUser() == nil && r.GetQuery() == nil
		}) {
			pace.WakeLoop(w.members)
		}
		return nil
	})
}

// AskOnce reads the values and the recorded events once, with the results of the newest events. It omits the parts
// that the client may not read. AskStatus must have succeeded.
func (w *Watcher) AskOnce(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, w.session.Timeout)
	defer cancel()
	w.askValues(ctx)
	if !w.session.IsGranted(rpcauth.Monitor) {
		w.updateView(func(view *Snapshot) { view.MissingEventsReason = describeMissingGrant(rpcauth.Monitor) })
		return // the agent would refuse and audit the call
	}
	stream, err := w.session.StreamEvents(ctx, &secgossipv1.StreamEventsRequest{History: true})
	var batch *secgossipv1.StreamEventsResponse
	if err == nil {
		batch, err = stream.Receive()
	}
	w.updateView(func(view *Snapshot) {
		view.Events = addEvents(nil, batch.GetRecords())
		if err != nil {
			view.MissingEventsReason = rpc.ErrorText(err)
		}
	})
	if ids := w.listUnfinishedEvents(); len(ids) > 0 {
		_ = w.askOutcomes(ctx, ids[:min(len(ids), outcome.MaxEvents)]) // the events appear without results
	}
}

// maxWarningLines is the maximum number of log lines that the page shows.
const maxWarningLines = 200

// FollowWarnings keeps the warnings in the view up to date, until ctx ends.
func (w *Watcher) FollowWarnings(ctx context.Context) {
	w.keepStreaming(ctx, w.readWarnings, func(view *Snapshot, problem string) { view.WarningLines = []string{problem} })
}

// readWarnings copies the warnings in the agent's log, which include refusals, to the view.
func (w *Watcher) readWarnings(ctx context.Context) error {
	stream, err := w.session.StreamLogs(ctx, &secgossipv1.StreamLogsRequest{Level: "warn"})
	return session.ReadAll(w.session, stream, err, func(batch *secgossipv1.StreamLogsResponse) error {
		var lines []string
		for _, line := range slices.Backward(batch.GetLines()) {
			lines = append(lines, term.SafeText(line))
		}
		w.updateView(func(view *Snapshot) {
			lines = append(lines, view.WarningLines...)
			view.WarningLines = lines[:min(len(lines), maxWarningLines)]
		})
		return nil
	})
}
