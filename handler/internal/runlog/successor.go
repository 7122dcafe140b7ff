package runlog

import (
	"slices"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file decides what "the same job" is, at a reload and at a restart.

// Identity holds the facts by which FindSuccessors recognizes a job.
type Identity struct {
	Key     string // see Candidate.Key
	Program string // empty if it is not known
	Filters []string
}

// FindSuccessors returns, for each earlier job, the index of the current job that continues it, or -1.
//
// A job with the same key is the same job. Otherwise a new job takes the place of a job that is gone, if they have a
// filter in common. Equal filters and programs break ties, and then the order does.
func FindSuccessors(earlier, current []Identity) []int {
	haveCommonFilter := func(a, b Identity) bool {
		return slices.ContainsFunc(a.Filters, func(filter string) bool { return slices.Contains(b.Filters, filter) })
	}
	successors, isTaken := slices.Repeat([]int{-1}, len(earlier)), make([]bool, len(current))
	for _, isSame := range []func(a, b Identity) bool{
		func(a, b Identity) bool { return a.Key == b.Key && slices.Equal(a.Filters, b.Filters) },
		func(a, b Identity) bool { return a.Key == b.Key },
		func(a, b Identity) bool { return a.Program != "" && a.Program == b.Program && haveCommonFilter(a, b) },
		haveCommonFilter,
	} {
		for i, old := range earlier {
			for j := 0; successors[i] < 0 && j < len(current); j++ {
				if !isTaken[j] && isSame(old, current[j]) {
					successors[i], isTaken[j] = j, true
				}
			}
		}
	}
	return successors
}

// findSuccessors calls FindSuccessors for the jobs of r. They and the candidates all match the event of r.
func (r Record) findSuccessors(candidates []Candidate) []int {
	filters := []string{r.KindName()}
	var earlier, current []Identity
	for _, job := range r.Jobs {
		earlier = append(earlier, Identity{Key: job.Key, Filters: filters})
	}
	for _, c := range candidates {
		current = append(current, Identity{Key: c.Key(), Filters: filters})
	}
	return FindSuccessors(earlier, current)
}

// FindSuccessor returns the index of the candidate that continues the job of a run, or -1.
func (r Run) FindSuccessor(candidates []Candidate) int {
	if r.Event.IsValue() { // the record omits the other jobs, so none of them is known to be new
		return slices.IndexFunc(candidates, func(c Candidate) bool { return c.Key() == r.Key })
	}
	i := slices.IndexFunc(r.Event.Jobs, func(job Job) bool { return job.Key == r.Key })
	return r.Event.findSuccessors(candidates)[i]
}

// RemovedReason is the Job.Reason for outcome.Removed.
const RemovedReason = "the job was removed"

// matchJobs passes the waiting jobs to their successors. A job may have been split, so all new jobs then get the event.
// A new job gets no event if a job that has run for it is gone, because that job may have been renamed.
func (r *Record) matchJobs(candidates []Candidate) {
	successors := r.findSuccessors(candidates)
	isKept := func(i int) bool { return successors[i] >= 0 && candidates[successors[i]].Key() == r.Jobs[i].Key }
	hasLostRun, hasHeir := false, false
	for i, job := range r.Jobs {
		hasLostRun = hasLostRun || (job.HasRun() && !isKept(i))
	}
	for i, job := range r.Jobs {
		switch {
		case !job.isUnclaimed():
		case isKept(i) && (job.State == outcome.Queued || candidates[successors[i]].IsIdempotent):
		case !isKept(i) && successors[i] >= 0 && !hasLostRun:
			r.Jobs[i], hasHeir = candidates[successors[i]].newJob(), true
		case job.State == outcome.Queued:
			r.Jobs[i].end(outcome.Removed)
			r.Jobs[i].Reason = RemovedReason
		default:
			r.Jobs[i].end(outcome.Interrupted)
		}
	}
	for i, c := range candidates {
		if hasHeir && r.IsEvent() && !slices.Contains(successors, i) {
			r.Jobs = append(r.Jobs, c.newJob())
		}
	}
}
