package runlog

import (
	"crypto/sha256"
	"maps"
	"slices"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file settles undone jobs when a later run attempts the same work. If that run fails, its own job is undone.

// maxAttempts limits undoneIndex.attempts.
const maxAttempts = 4096

// work identifies the events that ask for the same thing.
type work struct {
	kind  string // empty for a user event
	name  string
	input [sha256.Size]byte // zero for all releases of the name, and unless it is a user event
}

func (r Record) work() work {
	if !r.IsEvent() {
		return work{kind: r.KindName(), name: r.Name}
	}
	return work{name: r.Name, input: sha256.Sum256(slices.Concat([]byte(r.Input.Digest+"\x00"), r.Input.Payload))}
}

// listWork returns the work that a job does for r, if a later run can do that work instead.
func (r Record) listWork(job Job) []work {
	switch {
	case !r.IsEvent() && !job.HasRun(): // a dropped member event was about other members
		return nil
	case r.IsEvent() && job.IsRelease:
		return []work{r.work(), {name: r.Name}}
	}
	return []work{r.work()}
}

// jobName identifies the runs of one job for the events of one name.
type jobName struct{ event, key string }

// attempt identifies the runs of one job for the same work.
type attempt struct {
	work
	key string
}

// undoneIndex spares each run a search of all records.
type undoneIndex struct {
	byWork    map[work]map[string]bool // the ids of the records that have an undone job
	successes map[jobName]int64        // the end of the latest successful run

	// attempts holds the highest Lamport time of the recent runs. A host may learn of a missed event only after a later
	// event has done its work.
	attempts map[attempt]uint64
}

func newUndoneIndex() undoneIndex {
	return undoneIndex{
		byWork: make(map[work]map[string]bool), successes: make(map[jobName]int64), attempts: make(map[attempt]uint64),
	}
}

func (x *undoneIndex) addRecord(r Record) {
	for _, job := range r.Jobs {
		if name := (jobName{r.Name, job.Key}); job.State == outcome.Done && !job.HasWarning && r.IsEvent() {
			x.successes[name] = max(x.successes[name], job.End)
		}
		if !r.isUndone(job) {
			continue
		}
		for _, w := range r.listWork(job) {
			if x.byWork[w] == nil {
				x.byWork[w] = make(map[string]bool)
			}
			x.byWork[w][r.ID] = true
		}
	}
}

func (x *undoneIndex) removeRecord(r Record) {
	for _, job := range r.Jobs {
		if name := (jobName{r.Name, job.Key}); job.State == outcome.Done && x.successes[name] == job.End {
			delete(x.successes, name)
		}
		if !r.isUndone(job) {
			continue
		}
		for _, w := range r.listWork(job) {
			delete(x.byWork[w], r.ID)
			if len(x.byWork[w]) == 0 {
				delete(x.byWork, w)
			}
		}
	}
}

// applyAttemptsLocked compares each job of r that has just ended with the other records. before may be nil.
func (l *Log) applyAttemptsLocked(r *Record, before *entry) {
	if r.IsEvent() && r.Input == nil {
		return
	}
	for i, job := range r.Jobs {
		switch {
		case before.hasEndedJob(job.Key):
		case r.IsQuery && job.State != outcome.Done: // the caller's payload may have caused the failure
		case job.State == outcome.Done, job.hasFailed():
			l.settleEarlierLocked(*r, job)
		case r.isUndone(job):
			r.Jobs[i].IsSettled = slices.ContainsFunc(r.listWork(job), func(w work) bool {
				return l.undone.attempts[attempt{w, job.Key}] > r.LTime
			})
		}
	}
}

// settleEarlierLocked settles the undone jobs whose work a run for r has attempted.
func (l *Log) settleEarlierLocked(r Record, run Job) {
	// An event for named hosts may be a test or a rollback. If it replaced a later missed release, this host would
	// differ from the other hosts without a warning.
	isForAll := r.Targets == nil || len(r.Targets.Nodes) == 0
	var repeatedLTime uint64
	for _, w := range r.listWork(run) {
		isSamePayload := w == r.work()
		if len(l.undone.attempts) >= maxAttempts {
			clear(l.undone.attempts)
		}
		if key := (attempt{w, run.Key}); r.IsEvent() && (isSamePayload || isForAll) {
			l.undone.attempts[key] = max(l.undone.attempts[key], r.LTime)
		}
		for _, id := range slices.Sorted(maps.Keys(l.undone.byWork[w])) {
			earlier := l.records[id]
			isSettled := id != r.ID && l.settleJobsLocked(earlier, func(job Job) bool {
				isGone := r.FindJob(job.Key) == nil && !r.IsValue() // each job has its own records for a value
				switch {
				case job.Key != run.Key && !isGone:
					return false
				case !r.IsEvent():
					return job.HasRun()
				case isSamePayload:
					return earlier.LTime < r.LTime || job.End <= run.Begin
				}
				isReplaced := job.HasRun() || isForAll || earlier.LTime < repeatedLTime
				return job.IsRelease && earlier.LTime < r.LTime && isReplaced
			})
			if isSettled && isSamePayload {
				repeatedLTime = max(repeatedLTime, earlier.LTime)
			}
			if isSettled && l.config.OnSettled != nil {
				l.config.OnSettled()
			}
		}
	}
}
