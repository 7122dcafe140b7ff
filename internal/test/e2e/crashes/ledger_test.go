package crashes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// task is a job with an argument. It identifies a request, except that all requests for plainJob share a task.
type task struct {
	job      job
	argument string
}

// mark is the point of a run at which a job writes to the ledger.
type mark string

const (
	startMark mark = "start"
	endMark   mark = "end"
)

// entry is a line of a ledger.
type entry struct {
	mark mark
	task
}

// ledger holds the starts and ends of a host's runs, in order. The jobs write it, so it is independent of the agent.
type ledger []entry

func (c *cluster) readLedger(host string) (all ledger) {
	lines, err := lab.ReadLines(c.Output(host))
	c.must(err)
	for _, line := range lines {
		word, rest, _ := strings.Cut(line, ",")
		name, argument, _ := strings.Cut(rest, ",")
		all = append(all, entry{mark(word), task{job(name), argument}})
	}
	return all
}

func (l ledger) count(m mark, t task) (count int) {
	for _, e := range l {
		if e == (entry{m, t}) {
			count++
		}
	}
	return count
}

// hasRunAfter reports whether a task has ended, and its job has started again. The agent has then stored the result. It
// is false for plainJob, whose runs look alike.
func (l ledger) hasRunAfter(t task) bool {
	end := slices.Index(l, entry{endMark, t})
	return end >= 0 && t.job != plainJob &&
		slices.ContainsFunc(l[end:], func(e entry) bool { return e.mark == startMark && e.job == t.job })
}

// awaitEntry waits until a host's ledger has a mark for r.
func (c *cluster) awaitEntry(host string, m mark, r *request) {
	c.Helper()
	c.must(lab.Await(c.Context(), func(context.Context) error {
		if !c.hasEntry(host, m, r) {
			return fmt.Errorf("the ledger of %s has no %s of %v", host, m, r)
		}
		return nil
	}))
}

// hasEntry reports whether a host has written a mark for the task of r since r was sent.
func (c *cluster) hasEntry(host string, m mark, r *request) bool {
	return slices.Contains(c.readLedger(host)[r.hosts[host].ledgerOffset:], entry{m, r.task})
}

// checkRunCounts compares a host's ledger with its final outcomes. Each start needs its own event that may have
// started, and each event that is done needs its own end. So no event starts twice, or after `not run`.
func (tr *trial) checkRunCounts(host string) {
	maxStarts, minEnds := make(map[task]int), make(map[task]int)
	for _, r := range tr.requests {
		record := r.hosts[host]
		if !r.isInvalid && !record.isRuledOut && (record.outcome.Runs > 0 || r.id == "") {
			maxStarts[r.task]++
		}
		if record.outcome.Verdict == "done" {
			minEnds[r.task]++
		}
	}
	entries := tr.readLedger(host)
	for _, r := range tr.requests {
		if r.isValue && !r.hosts[host].isRuledOut {
			continue // a value may run again
		}
		starts, ends := entries.count(startMark, r.task), entries.count(endMark, r.task)
		if starts > maxStarts[r.task] || ends < minEnds[r.task] {
			tr.Errorf("%v has %d starts and %d ends on %s, want at most %d starts and at least %d ends: %+v",
				r, starts, ends, host, maxStarts[r.task], minEnds[r.task], *r.hosts[host])
		}
	}
}

// checkRunOrder checks that each run on a host has a request, and overlaps no other run of its job. It also checks that
// no version goes back.
func (tr *trial) checkRunOrder(host string) {
	previous := make(map[job]entry)
	started := make(map[job][]*request)
	for _, e := range tr.readLedger(host) {
		index := slices.IndexFunc(tr.requests, func(r *request) bool { return r.task == e.task })
		if index < 0 {
			tr.Fatalf("the ledger of %s has %v, want only tasks that were sent", host, e)
		}
		if e.mark == endMark && previous[e.job] != (entry{startMark, e.task}) {
			tr.Errorf("the ledger of %s has %v after %v, want it after its own start", host, e, previous[e.job])
		}
		previous[e.job] = e
		if e.mark != startMark || !e.job.takesVersion() {
			continue
		}
		r := tr.requests[index]
		for _, other := range started[e.job] {
			// A host returns to the value if a later event did not succeed.
			canReturn := r.isValue && !other.isValue && other.hosts[host].outcome.Verdict != "done"
			if other.number > r.number && !canReturn {
				tr.Errorf("%s started %v after %v, want no earlier version", host, r, other)
			}
		}
		started[e.job] = append(started[e.job], r)
	}
}
