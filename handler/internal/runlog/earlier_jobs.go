package runlog

import (
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file finds out which jobs have begun under an earlier release. Its files have only counts and hashes, so that is
// possible only when the event arrives again.

// earlier holds the hashes of the runs that an earlier release has started. A nil value holds none.
type earlier struct {
	Expiries map[string]int64 // for each hash, the expiry of the run's event

	runCounts map[int64]int // by expiry; see countRuns
	jobCounts map[int64]int // by the second of the expiry; see countJobs
}

// hasBegun reports whether a job has begun for an event. Releases have hashed the title or the program of a job, and
// appendStartsLocked hashes its key.
func (e *earlier) hasBegun(c Candidate, r Record) bool {
	names := []string{c.Title, fmt.Sprintf("%s\x00%d", c.Program, c.Rank), c.Key()}
	return slices.ContainsFunc(names, func(job string) bool { return e.hasEntry(hashRun(job, r)) })
}

// hasMark reports whether any job has begun for an event. Only some releases have stored such marks.
func (e *earlier) hasMark(r Record) bool { return e.hasEntry(hashMark(r)) }

func (e *earlier) hasEntry(key entryKey) bool {
	if e == nil {
		return false
	}
	_, isStored := e.Expiries[hex.EncodeToString(key[:])]
	return isStored
}

// countRuns returns the number of runs that may belong to an event, because their events have the same expiry.
func (e *earlier) countRuns(r Record) int {
	if e == nil {
		return 0
	}
	if e.runCounts == nil {
		e.runCounts = make(map[int64]int)
		for _, expiry := range e.Expiries {
			e.runCounts[expiry]++
		}
	}
	// appendStartsLocked marks each event that has run, with the negated expiry. So the runs belong to other events.
	if e.runCounts[-r.Expires] > 0 && !e.hasMark(r) {
		return 0
	}
	return e.runCounts[r.Expires]
}

// countJobs stores the number of jobs that the records had at the start. A converted expiry has only seconds.
func (e *earlier) countJobs(records map[string]*entry) {
	if e == nil {
		return
	}
	e.jobCounts = make(map[int64]int)
	for _, r := range records {
		e.jobCounts[r.Expires/1000] += len(r.Jobs)
	}
}

// countOwnRuns returns the number of runs that cannot belong to another recorded event. jobCount is the number of jobs
// that the record of r had at the start.
func (e *earlier) countOwnRuns(r Record, jobCount int) int {
	if e == nil {
		return 0
	}
	return e.countRuns(r) - max(0, e.jobCounts[r.Expires/1000]-jobCount)
}

// nameJobs gives a record a job for each candidate. These jobs replace the unnamed jobs that have not run. If the
// record is new and has no jobs, each candidate without an earlier run gets a queued job.
func (e *earlier) nameJobs(r *Record, candidates []Candidate) {
	isSlot := func(j Job) bool { return j.Key == "" && !j.HasRun() }
	jobCount := len(r.Jobs)
	isNew := jobCount == 0
	r.Jobs = slices.DeleteFunc(r.Jobs, isSlot)
	r.HasUnnamedJobs = false

	// Count the runs that the record shows, and that no candidate has explained yet.
	unexplainedRuns := 0
	for _, job := range r.Jobs {
		if !slices.ContainsFunc(candidates, func(c Candidate) bool { return c.Key() == job.Key }) {
			unexplainedRuns++
		}
	}
	var fresh []Job
	knownRuns := 0
	for _, c := range candidates {
		hasBegun := e.hasBegun(c, *r)
		if hasBegun {
			knownRuns++
		}
		switch job := c.newJob(); {
		case r.FindJob(job.Key) != nil:
		case !hasBegun:
			fresh = append(fresh, job)
		case unexplainedRuns > 0 && r.FindJob("") != nil:
			unexplainedRuns-- // an unnamed job has its result
		default:
			job.end(outcome.Interrupted)
			r.Jobs = append(r.Jobs, job)
		}
	}

	// A job that has begun and is gone may have been renamed. So each other job may be that job.
	hasExtraRuns := e.countRuns(*r) > len(r.Jobs)
	hasOnlyMark := len(r.Jobs) == 0 && e.hasMark(*r)
	hasLostJob := unexplainedRuns > 0 || hasOnlyMark || (isNew && len(r.Jobs) > 0 && hasExtraRuns) ||
		e.countOwnRuns(*r, jobCount) > knownRuns
	mayHaveLostJob := hasLostJob || hasExtraRuns
	for _, job := range fresh {
		if hasLostJob {
			job.end(outcome.Unknown)
		}
		r.Jobs = append(r.Jobs, job)
	}
	switch hasLostSlot := len(r.Jobs) < jobCount; {
	case mayHaveLostJob && (hasLostSlot || isNew):
		r.Jobs = append(r.Jobs, Job{State: outcome.Unknown})
	case hasLostSlot:
		r.Jobs = append(r.Jobs, Job{State: outcome.Removed})
	}
}
