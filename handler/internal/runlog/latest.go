package runlog

import (
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file finds the latest runs, and the events that are late.
//
// An event is late if it arrives after a later event of the same name was passed to the jobs. Gossip cannot prevent
// that, for example while the network is split. The job runs, and `status` reports the run.
//
// Threat C05: the Lamport time that the client has signed decides which event is later. The origin's sequence must not
// decide, because any member can sign an event again as its origin.

// concurrencyWindow is the time within which two events count as simultaneous, if they were both fired and both
// received within it. Such events have no order that an operator could rely on.
const concurrencyWindow = time.Second

// Order holds the facts that decide whether an event is late, apart from its Lamport time.
type Order struct {
	IssuedAt    time.Time
	CanCoalesce bool // even a simultaneous event would have replaced this event
}

// latestIndex spares each run a search of all records. The records restore it after a restart.
type latestIndex struct {
	runsByJob   map[string]endedRun // without queries
	runsByName  map[string]endedRun // only user events
	startsByJob map[string]int64
	arrivals    map[string]arrival // for each name, the event with the highest Lamport time
}

type endedRun struct {
	id  string // of the record
	end int64
}

// arrival describes an event that has arrived.
type arrival struct {
	ltime     uint64
	arrivedAt time.Time // zero after a restart
}

func newLatestIndex() latestIndex {
	return latestIndex{
		runsByJob: make(map[string]endedRun), runsByName: make(map[string]endedRun),
		startsByJob: make(map[string]int64), arrivals: make(map[string]arrival),
	}
}

// addRecord adds the runs that have ended since before, which may be nil.
func (x *latestIndex) addRecord(r Record, before *entry) {
	now := time.Now().UnixMilli()
	addRun := func(index map[string]endedRun, key string, end int64) {
		if end >= index[key].end || index[key].end > now { // the clock was ahead
			index[key] = endedRun{r.ID, end}
		}
	}
	for _, job := range r.Jobs {
		x.startsByJob[job.Key] = min(max(x.startsByJob[job.Key], job.Begin), now)
		if r.IsQuery || !job.HasRun() || job.State.IsOpen() || before.hasEndedJob(job.Key) {
			continue
		}
		addRun(x.runsByJob, job.Key, job.End)
		if r.IsEvent() {
			addRun(x.runsByName, r.Name, job.End)
		}
	}
}

func (x *latestIndex) removeRecord(r Record) {
	if x.runsByName[r.Name].id == r.ID {
		delete(x.runsByName, r.Name)
	}
}

// hasEndedJob reports whether e has a job with a key in a final state. e may be nil.
func (e *entry) hasEndedJob(key string) bool {
	return e != nil && e.FindJob(key) != nil && !e.FindJob(key).State.IsOpen()
}

// isLatestRunLocked reports whether neither a job nor its successor has finished a run since the run for r.
func (l *Log) isLatestRunLocked(r Record, job Job) bool {
	latest := l.records[l.latest.runsByName[r.Name].id]
	isRenamed := r.IsEvent() && latest != nil && latest.FindJob(job.Key) == nil
	return l.latest.runsByJob[job.Key].id == r.ID && !isRenamed
}

// FindLatestRun returns the latest finished run of the job with a key, apart from queries.
func (l *Log) FindLatestRun(key string) (Run, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.findRunLocked(Ref{ID: l.latest.runsByJob[key].id, Key: key})
}

// addArrival records a new event, and reports whether it is late.
func (x *latestIndex) addArrival(r Record, order Order, now time.Time) (isLate bool) {
	latest := x.arrivals[r.Name]
	// A stored Lamport time in the future stems from a wrong clock. Ignore it, or all new events would be late.
	if latest.ltime > uint64(now.Add(clockTolerance).UnixMilli()) {
		latest = arrival{}
	}
	if latest.isAfter(r.LTime, order, now) {
		return true
	}
	if r.LTime >= latest.ltime {
		x.storeArrival(r.Name, arrival{ltime: r.LTime, arrivedAt: now})
	}
	return false
}

// isAfter reports whether a makes an event late. A rollout reserves the Lamport time of its steps in advance, so a must
// also follow the time of issue. For other events, that time never exceeds the Lamport time.
func (a arrival) isAfter(ltime uint64, order Order, now time.Time) bool {
	// If only the event of a came from the future, a client's clock is ahead, so its arrival counts. If both events
	// come from the future, the local clock is behind.
	firedAt := time.UnixMilli(int64(a.ltime))
	if a.arrivedAt.Before(firedAt) && order.IssuedAt.Sub(now) <= concurrencyWindow {
		firedAt = a.arrivedAt
	}
	lead := firedAt.Sub(time.UnixMilli(int64(ltime)))
	isSimultaneous := lead < concurrencyWindow && now.Sub(a.arrivedAt) < concurrencyWindow
	return a.ltime > max(ltime, uint64(order.IssuedAt.UnixMilli())) && (order.CanCoalesce || !isSimultaneous)
}

// storeArrival stores the latest event of a name. If there are too many names, it removes the oldest name.
func (x *latestIndex) storeArrival(name string, a arrival) {
	x.arrivals[name] = a
	if len(x.arrivals) <= MaxEnded {
		return
	}
	oldest := name
	for other, latest := range x.arrivals {
		if latest.ltime < x.arrivals[oldest].ltime {
			oldest = other
		}
	}
	delete(x.arrivals, oldest)
}

// restoreArrivals rebuilds the order of events after a restart.
func (x *latestIndex) restoreArrivals(events []*entry) {
	for _, e := range events {
		isDelivered := !e.Has(outcome.Expired, outcome.Stalled)
		if isDelivered && e.LTime > x.arrivals[e.Name].ltime {
			x.storeArrival(e.Name, arrival{ltime: e.LTime})
		}
	}
}
