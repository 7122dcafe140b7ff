package cluster

import (
	"context"
	"fmt"
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/limit/pace"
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

// addRecords adds records, which are oldest first. It changes no slice of an earlier view.
func (s *Snapshot) addRecords(records []*secgossipv1.EventRecord, isHistory bool) {
	events := []Event{}
	for _, record := range slices.Backward(records) {
		event := EventOf(record)
		event.targets = compileTargets(record.GetUser().GetTargets())
		events = append(events, event)
	}
	if isHistory {
		events = mergeHistory(events, s.Events)
	} else {
		events = append(events, s.Events...)
	}
	s.Events = events[:min(len(events), maxWatchedEvents)]
}

// mergeHistory returns the events of an agent's history, with the earlier events that it lacks, newest first. The
// history has no queries, and loses its last minute in a crash. Only the history counts for the changes of members,
// because another agent records the same change with another time.
func mergeHistory(history, earlier []Event) []Event {
	identify := func(e Event) string { return fmt.Sprint(e.Type, e.EventID, e.Action, e.Epoch) }
	isInHistory := make(map[string]bool)
	for _, e := range history {
		isInHistory[identify(e)] = true
	}
	for _, e := range earlier {
		if len(e.Members) == 0 && !isInHistory[identify(e)] {
			history = append(history, e)
		}
	}
	slices.SortStableFunc(history, func(a, b Event) int { return b.SeenAt.Compare(a.SeenAt) })
	return history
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
