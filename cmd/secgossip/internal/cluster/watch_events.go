package cluster

import (
	"context"
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/rpcauth"
)

const (
	// maxWatchedEvents is the number of recent events that the view stores. It is the size of an agent's history.
	maxWatchedEvents = 2000
	// maxWarningLines is the maximum number of log lines that the page shows.
	maxWarningLines = 200
)

// readEvents copies the agent's history and its new events to the view, until the stream ends.
func (w *Watcher) readEvents(ctx context.Context) error {
	stream, err := w.session.StreamEvents(ctx, &secgossipv1.StreamEventsRequest{History: true})
	isHistory := true
	return session.ReadAll(w.session, stream, err, func(batch *secgossipv1.StreamEventsResponse) error {
		w.addBatch(batch, isHistory)
		isHistory = false
		if slices.ContainsFunc(batch.GetRecords(), func(r *secgossipv1.EventRecord) bool {
			return r.GetUser() == nil && r.GetQuery() == nil
		}) {
			pace.WakeLoop(w.members)
		}
		return nil
	})
}

// addBatch adds a message of the stream of events to the view. The first message of a stream is the history.
func (w *Watcher) addBatch(batch *secgossipv1.StreamEventsResponse, isHistory bool) {
	view := w.Snapshot() // compiling the filters may take long, so the view stays unlocked
	view.addRecords(batch.GetRecords(), isHistory)
	w.updateView(func(current *Snapshot) {
		current.Events, current.HasEvents = view.Events, true
		if batch.GetDropped() > 0 {
			current.MissingEventsReason = "too many events: some are not shown"
		} else if isHistory {
			current.MissingEventsReason = ""
		}
	})
}

// addRecords adds records, which are oldest first. It omits the parts that the agent does not store, so that each
// console shows the same list. It changes no slice of an earlier view.
func (s *Snapshot) addRecords(records []*secgossipv1.EventRecord, isHistory bool) {
	events := []Event{}
	for _, record := range slices.Backward(records) {
		event := EventOf(record)
		event.targets = compileTargets(record.GetUser().GetTargets())
		if len(event.Payload) > rpcauth.MaxEventPayload {
			event.Payload = nil
		}
		if event.isStored() {
			events = append(events, event)
		}
	}
	if !isHistory {
		events = append(events, s.Events...)
	}
	s.Events = events[:min(len(events), maxWatchedEvents)]
}

// FollowWarnings keeps the warnings in the view up to date, until ctx ends.
func (w *Watcher) FollowWarnings(ctx context.Context) {
	w.followStream(ctx, w.readWarnings, func(view *Snapshot, problem string) { view.WarningsNote = problem })
}

// readWarnings copies the warnings in the agent's log, which include refusals, to the view. The earlier lines stay,
// because an agent that has restarted no longer has them.
func (w *Watcher) readWarnings(ctx context.Context) error {
	stream, err := w.session.StreamLogs(ctx, &secgossipv1.StreamLogsRequest{Level: "warn"})
	isFirst := true
	return session.ReadAll(w.session, stream, err, func(batch *secgossipv1.StreamLogsResponse) error {
		w.updateView(func(view *Snapshot) {
			var lines []string
			for _, line := range slices.Backward(batch.GetLines()) {
				lines = append(lines, term.SafeText(line))
			}
			earlier := slices.Clone(view.WarningLines)
			if isFirst { // after a lost connection, the agent sends its recent lines again
				earlier = slices.DeleteFunc(earlier, func(line string) bool { return slices.Contains(lines, line) })
				view.WarningsNote = ""
			}
			if batch.GetDropped() > 0 {
				view.WarningsNote = "too many warnings: some are not shown"
			}
			lines = append(lines, earlier...)
			view.WarningLines = lines[:min(len(lines), maxWarningLines)]
		})
		isFirst = false
		return nil
	})
}
