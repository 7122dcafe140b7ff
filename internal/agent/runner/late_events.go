package runner

import (
	"cmp"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/sequence"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// An event is late if it arrives after a later event of the same name was passed to the handlers. Gossip cannot prevent
// that, for example while the network is split. The runner skips a late event that allows coalescing. It runs any other
// late event, and reports the run.
//
// The sequence of an origin decides between its own events. Times decide between different origins, and across a
// restart of the origin or of this agent.

const (
	// concurrencyWindow is the time within which two events count as simultaneous, if they were both fired and both
	// received within it. Such events have no order that an operator could rely on.
	concurrencyWindow = time.Second

	// lateRunLifetime is how long after the expiry of its event a late run is reported.
	lateRunLifetime = 24 * time.Hour

	// maxOrderEntries limits the names and the ids that an eventOrder stores.
	maxOrderEntries = maxStoredOutcomes

	// maxSequences limits the sequences that an eventOrder stores for each name. The oldest sequence is removed first.
	maxSequences = 16

	// maxReportedLateRuns limits the late runs in a status report.
	maxReportedLateRuns = 16

	lateRunNote = "the event came out of order: a later event of this name had already started"
)

// errLate is the reason for skipping a late event.
var errLate = errors.New("a later event of this name has replaced it")

// eventOrder finds late events. The file of outcomes restores it after a restart. The zero value is ready to use.
type eventOrder struct {
	mu           sync.Mutex
	latestByName map[string]latestEvents
	lateIDs      []outcome.ID             // recent late events, oldest first
	lateRuns     map[string]storedOutcome // by name, if the last event that ran under this name was late
}

// latestEvents holds the events of one name with the highest Lamport time and with the latest time of issue. They
// differ if a client's clock is behind.
type latestEvents struct {
	byLTime, byClock arrival
	positions        []sequence.Position // highest position of each sequence, oldest first
}

// hasLaterPosition reports whether an event that follows at in its sequence has arrived.
func (l latestEvents) hasLaterPosition(at sequence.Position) bool {
	i := slices.IndexFunc(l.positions, at.SharesSequence)
	return i >= 0 && l.positions[i].Number > at.Number
}

// storePosition stores at as the highest position of its sequence.
func (l *latestEvents) storePosition(at sequence.Position) {
	others := slices.DeleteFunc(l.positions, at.SharesSequence)
	l.positions = append(others[max(0, len(others)+1-maxSequences):], at)
}

// arrival describes an event that has arrived.
type arrival struct {
	ltime     uint64
	issuedAt  time.Time
	arrivedAt time.Time         // zero after a restart
	position  sequence.Position // zero after a restart
}

// isAfter reports whether a makes e late, which has the position at. Clients reserve Lamport times in advance, so a
// lower time alone does not prove an earlier event.
func (a arrival) isAfter(e *rpcauth.Event, at sequence.Position, now time.Time) bool {
	if a.position.SharesSequence(at) {
		return a.position.Number > at.Number
	}
	lead := a.leadOver(e, now)
	isSimultaneous := lead < concurrencyWindow && now.Sub(a.arrivedAt) < concurrencyWindow
	return a.ltime > e.LTime && lead > 0 && (e.Coalesce || !isSimultaneous)
}

// leadOver returns how long after e the event of a was fired. If only that event came from the future, its client's
// clock is ahead, so its arrival counts. If e also comes from the future, the local clock is behind.
func (a arrival) leadOver(e *rpcauth.Event, now time.Time) time.Duration {
	if !a.arrivedAt.IsZero() && a.arrivedAt.Before(a.issuedAt) && e.Issued.Sub(now) <= concurrencyWindow {
		return a.arrivedAt.Sub(e.Issued)
	}
	return a.issuedAt.Sub(e.Issued)
}

// addEvent records a new event, and reports whether it is late.
func (o *eventOrder) addEvent(e *rpcauth.Event, at sequence.Position, now time.Time) (isLate bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	latest := o.latestByName[e.Name]
	// A stored Lamport time in the future stems from a wrong clock. Replace it, or all new events would be late.
	if latest.byLTime.ltime > uint64(now.Add(pki.Tolerance).UnixMilli()) {
		latest = latestEvents{positions: latest.positions}
	}
	if latest.hasLaterPosition(at) {
		o.markLateLocked(e.ID)
		return true
	}
	latest.storePosition(at)
	if latest.byLTime.isAfter(e, at, now) || latest.byClock.isAfter(e, at, now) {
		o.storeLatestLocked(e.Name, latest) // the event may still run, so its position counts
		o.markLateLocked(e.ID)
		return true
	}
	arrived := arrival{ltime: e.LTime, issuedAt: e.Issued, arrivedAt: now, position: at}
	if e.LTime >= latest.byLTime.ltime {
		latest.byLTime = arrived
	}
	if latest.byClock.leadOver(e, now) <= 0 {
		latest.byClock = arrived
	}
	o.storeLatestLocked(e.Name, latest)
	return false
}

// storeLatestLocked stores the latest events of a name. If there are too many names, it removes the oldest name.
func (o *eventOrder) storeLatestLocked(name string, e latestEvents) {
	if o.latestByName == nil {
		o.latestByName = make(map[string]latestEvents)
	}
	o.latestByName[name] = e
	if len(o.latestByName) > maxOrderEntries {
		oldest := name
		for other, latest := range o.latestByName {
			if latest.byLTime.ltime < o.latestByName[oldest].byLTime.ltime {
				oldest = other
			}
		}
		delete(o.latestByName, oldest)
	}
}

func (o *eventOrder) markLate(id outcome.ID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.markLateLocked(id)
}

func (o *eventOrder) markLateLocked(id outcome.ID) {
	o.lateIDs = append(o.lateIDs[max(0, len(o.lateIDs)+1-maxOrderEntries):], id)
}

// isLate reports whether a recent event was late.
func (o *eventOrder) isLate(id outcome.ID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Contains(o.lateIDs, id)
}

// noteOutcome records whether the last event that ran under a name was late. It ignores events that have not run.
func (o *eventOrder) noteOutcome(s storedOutcome) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case s.value.Runs == 0:
	case !s.isLate:
		delete(o.lateRuns, s.name)
	case o.lateRuns == nil:
		o.lateRuns = map[string]storedOutcome{s.name: s}
	case len(o.lateRuns) < maxOrderEntries:
		o.lateRuns[s.name] = s
	}
}

// restore rebuilds the order from the stored outcomes, which are sorted oldest first. If the list is full,
// older outcomes may be missing, and their events may be delivered again. restore then ignores the Lamport
// times of unfinished events, so that those older events do not count as late.
func (o *eventOrder) restore(all []storedOutcome) {
	for _, s := range all {
		o.noteOutcome(s)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range all {
		if s.isLate {
			o.markLateLocked(s.id)
		}
		isLatest := s.ltime > o.latestByName[s.name].byLTime.ltime
		if isLatest && (len(all) < maxStoredOutcomes || s.value.WaitingCount == 0) {
			restored := arrival{ltime: s.ltime, issuedAt: time.UnixMilli(int64(s.ltime))}
			o.storeLatestLocked(s.name, latestEvents{byLTime: restored, byClock: restored})
		}
	}
}

// listLateRuns returns the late events that were the last to run under their names, sorted by name.
func (o *eventOrder) listLateRuns(now time.Time) []storedOutcome {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.lateRuns, func(_ string, s storedOutcome) bool { return now.Sub(s.expiresAt) >= lateRunLifetime })
	byName := func(a, b storedOutcome) int { return cmp.Compare(a.name, b.name) }
	return slices.SortedFunc(maps.Values(o.lateRuns), byName)
}

// mustSkip records the arrival of an event that has a handler. It reports whether the event is late and allows
// coalescing. An event that coalescing has replaced counts as late. An event that is delivered again after a restart
// is skipped if it already counts as not run, for any reason.
func (p *progress) mustSkip(e *rpcauth.Event, at sequence.Position, isReplaced bool, now time.Time) bool {
	if o := p.outcomes.Lookup(e.ID); o != (outcome.Outcome{}) {
		return o.DroppedCount > 0 && o.WaitingCount+o.Runs == 0
	}
	if isReplaced && e.Coalesce {
		p.order.markLate(e.ID)
		return true
	}
	return p.order.addEvent(e, at, now) && e.Coalesce
}

// skipEvent records that no handler runs for an event. An event that was dropped before keeps its outcome.
func (r *Runner) skipEvent(id outcome.ID, e handler.Event) {
	if r.progress.outcomes.Lookup(id).DroppedCount == 0 {
		r.logger.Info("event skipped", "event", e.Name, "event_id", e.EventID, "error", errLate)
		r.progress.changeOutcome(e, func(_ outcome.ID, o *outcome.Outcome) { o.DroppedCount = 1 })
	}
	r.progress.noteHandlersBegun(e.Number)
}

// addLateNote adds a note to a run if its event was late, and returns the run.
func (r *Runner) addLateNote(run *secgossipv1.Run) *secgossipv1.Run {
	if id, ok := parseEventID(run.GetEventId()); ok && r.progress.order.isLate(id) {
		run.Notes = append(run.Notes[:min(len(run.Notes), maxNotes-1)], lateRunNote)
	}
	return run
}

// reportLateRuns returns the late runs for the status. It omits a run if a later value of that name exists, because
// the handler then applies that value.
func (r *Runner) reportLateRuns() (all []link.LateRun) {
	for _, s := range r.progress.order.listLateRuns(time.Now()) {
		hasLaterValue := slices.ContainsFunc(r.values.verifiedValues, func(v verifiedValue) bool {
			return v.event.Name == s.name && v.event.LTime > s.ltime && r.handlers.Matching(v.event) > 0
		})
		if !hasLaterValue && len(all) < maxReportedLateRuns {
			name := link.TruncateText(s.name, link.MaxName)
			all = append(all, link.LateRun{Name: name, EventID: hex.EncodeToString(s.id[:])})
		}
	}
	return all
}
