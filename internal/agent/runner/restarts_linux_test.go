package runner

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/internal/test/slow"
)

// parallelHomes is the number of runners that the test runs at once.
const parallelHomes = 4

// fate is the way in which a restarted agent handles the event.
type fate string

const (
	deliveredAgain fate = "delivered"
	clientEvicted  fate = "evicted"
	expiredEarly   fate = "expired"      // the network process reports that before the agent is ready
	expiredLate    fate = "expired-late" // the agent is ready first
	expiredOnLink  fate = "expired-link" // the event expires between the two processes
	crashedAgain   fate = "crashed"      // the agent is ready, and crashes before it handles the event
)

func (f fate) isExpired() bool { return f == expiredEarly || f == expiredLate || f == expiredOnLink }

// restart is one row of the test.
type restart struct {
	crash
	remainingJobs string // names of the jobs in the new settings
	fate          fate
	number        int // 1 for the first restart
}

func (r restart) String() string {
	traces := len(slices.DeleteFunc(r.traces[:], func(t runnerTrace) bool { return t.name == "" }))
	return fmt.Sprintf("jobs=%s journal=%s stored=%s traces=%d acknowledged=%t remaining=%s fate=%s",
		r.jobs, r.journalKind, formatCounts(r.storedOutcome().value), traces, r.isAcknowledged, r.remainingJobs, r.fate)
}

// addLastingFacts returns the crash of r, with the facts that this restart establishes.
func (r restart) addLastingFacts() crash {
	c := r.crash
	c.isUnmatched = c.isUnmatched || (c.outcome == "" && !strings.ContainsAny(c.jobs, "bsf"))
	c.hasLostOutcome = c.hasLostOutcome || c.outcome == ""
	c.hasRemovedAllRuns = c.hasRemovedAllRuns || !strings.ContainsAny(c.selectJobs(r.remainingJobs), "bsf")
	c.isClientEvicted = c.isClientEvicted || r.fate == clientEvicted
	return c
}

func formatCounts(o outcome.Outcome) string {
	return fmt.Sprintf("W%dR%dF%dD%dX%dM%d",
		o.WaitingCount, o.Runs, o.Failures, o.DroppedCount, o.RemovedCount, o.MissedCount)
}

func (c crash) storedOutcome() storedOutcome {
	line, _ := parseOutcomeLine([]byte(c.outcome)) // an empty line gives the zero outcome
	return line
}

// runRestart starts a runner after a crash, and acts as its network process. The caller must be in virtual time.
func (l crashLab) runRestart(t *testing.T, row restart) restartResult {
	// After a lost journal, order.md lets an event run again within 2 minutes, so the agent stays off for longer.
	startAt := l.event.Issued.Add(time.Duration(2+row.number) * time.Minute)
	if row.fate.isExpired() {
		startAt = l.event.Expires.Add(time.Duration(row.number) * time.Minute)
	}
	time.Sleep(time.Until(startAt))
	runsBefore := []int{l.countRuns(0), l.countRuns(1)}
	r := l.startRunner(t, row.crash, row.remainingJobs, "")
	defer func() { check(t, r.Close()) }()
	own, network := newLinks(t)
	go network.Serve(ignoreMessages[link.Progress]())
	check(t, r.progress.restoreOutcomes(own))

	now := row.addLastingFacts()
	if row.fate != expiredEarly {
		r.beginOnce.Do(r.beginRuns)
	}
	if row.fate == expiredLate {
		r.progress.expireInterrupted(time.Now()) // the first health report
	}
	history := []crash{now, l.copyFiles(r, now)}
	switch e := l.event; {
	case row.isAcknowledged, row.fate == crashedAgain:
	case row.fate == clientEvicted:
		check(t, r.runEvent(&link.SignedEvent{Raw: l.raw, Number: 1, IsDropped: true}))
	case row.remainingJobs == "": // the event filter keeps the event from the runner
		now.isAcknowledged = true
	case row.fate == deliveredAgain:
		check(t, r.runEvent(&link.SignedEvent{Raw: l.raw, Number: 1}))
	case row.fate == expiredOnLink:
		check(t, r.runEvent(&link.SignedEvent{Raw: l.raw, Number: 1}))
		r.progress.mu.Lock()
		now.isWarned = now.isWarned || len(r.progress.missedEvents) > 0
		r.progress.mu.Unlock()
	default:
		request := link.ExpiredEvent{ID: e.ID, Name: e.Name, Client: string(e.Token.Subject), LTime: e.LTime}
		now.isWarned, now.isAcknowledged = r.judgeExpiredEvent(request, countAsExpired).IsMissed || now.isWarned, true
	}
	r.beginOnce.Do(r.beginRuns)
	time.Sleep(time.Second) // virtual time advances only after all runs have ended
	r.progress.expireInterrupted(time.Now())
	hasRunTwice := false
	for job := range row.jobs {
		if runs := l.countRuns(job) - runsBefore[job]; runs > 0 {
			hasRunTwice = hasRunTwice || runs > 1 || row.jobs[job] != queued
			now.jobs = now.jobs[:job] + string(succeeded) + now.jobs[job+1:]
		}
	}
	got := r.progress.outcomes.Lookup(l.event.ID)
	state := verdict.OfEvent(got).State
	found := findMistake(row, now, state, hasRunTwice)
	return restartResult{append(history, l.copyFiles(r, now)), got, found, findKnownGap(row, now, state, found)}
}

// restartResult is the judgement of one row.
type restartResult struct {
	history []crash
	outcome outcome.Outcome
	mistake mistake
	gap     knownGap // excuses the mistake; empty if there is none
}

// judgeRestarts runs the rows in parallel homes.
func (l crashLab) judgeRestarts(t *testing.T, rows []restart) []restartResult {
	results := make([]restartResult, len(rows))
	var workers sync.WaitGroup
	for first := range parallelHomes {
		workers.Go(func() {
			t.Run("home", func(t *testing.T) {
				lab := crashLab{home: newHome(t), folder: t.TempDir(), raw: l.raw, event: l.event}
				// Opening the issuing key would double the time of each start.
				check(t, os.Remove(filepath.Join(string(lab.home), "node", "issuer.key.age")))
				for i := first; i < len(rows); i += parallelHomes {
					synctest.Test(t, func(t *testing.T) { results[i] = lab.runRestart(t, rows[i]) })
				}
			})
		})
	}
	workers.Wait()
	return results
}

// restartSet holds distinct rows, each with a description of its previous restart.
type restartSet struct {
	rows    []restart
	origins []string
	isKnown map[restart]bool
}

func (s *restartSet) addRows(row restart, origin string, fates ...fate) {
	for _, row.fate = range fates {
		if row.isAcknowledged { // the event is not handled again, so only the time matters
			row.fate = map[bool]fate{false: deliveredAgain, true: expiredEarly}[row.fate.isExpired()]
		}
		key := row
		key.journal = strconv.Itoa(len(row.journal)) // the times in the journal differ between histories
		if !s.isKnown[key] {
			s.isKnown[key], s.rows, s.origins = true, append(s.rows, row), append(s.origins, origin)
		}
	}
}

// The test runs each combination of a crash, new settings and a fate of the event. It then crashes each agent once
// more, and restarts it. A short test has only complete journals and the first restart.
func TestResultOfAnEventIsTrueAfterEveryRestart(t *testing.T) {
	fates := []fate{deliveredAgain, clientEvicted, expiredEarly, expiredLate}
	if !testing.Short() {
		slow.SkipUnlessRequested(t)
		fates = append(fates, expiredOnLink, crashedAgain)
	}
	nextFates := map[fate][]fate{
		deliveredAgain: {deliveredAgain, clientEvicted, expiredEarly},
		crashedAgain:   {deliveredAgain, clientEvicted, expiredEarly},
		clientEvicted:  {clientEvicted},
		expiredEarly:   {expiredEarly},
		expiredLate:    {expiredEarly},
		expiredOnLink:  {expiredEarly},
	}
	lab := crashLab{home: newHome(t), folder: t.TempDir()}
	first, second := &restartSet{isKnown: map[restart]bool{}}, &restartSet{isKnown: map[restart]bool{}}
	for _, c := range lab.listFirstCrashes(t) {
		if testing.Short() && c.journalKind != "complete" {
			continue
		}
		for _, remaining := range map[int][]string{1: {"A", ""}, 2: {"AB", "A", "B", ""}}[len(c.jobs)] {
			first.addRows(restart{crash: c, remainingJobs: remaining, number: 1}, "", fates...)
		}
	}
	falseRows, gapCounts := make(map[string][]string), make(map[knownGap]int)
	for _, set := range []*restartSet{first, second} {
		t.Logf("%d rows", len(set.rows))
		for i, result := range lab.judgeRestarts(t, set.rows) {
			row := set.rows[i]
			switch {
			case result.mistake == "":
			case row.fate == crashedAgain && result.mistake != secondRun: // the event has no result yet
			case result.gap != "":
				gapCounts[result.gap]++
			default:
				title := fmt.Sprintf("%s (%s)", result.mistake, verdict.OfEvent(result.outcome).State.Word())
				text := fmt.Sprintf("%v got=%s%s", row, formatCounts(result.outcome), set.origins[i])
				falseRows[title] = append(falseRows[title], text)
				continue
			}
			if set == second || testing.Short() {
				continue
			}
			for _, c := range listCrashes(result.history) {
				next := restart{crash: c, remainingJobs: row.remainingJobs, number: 2}
				second.addRows(next, fmt.Sprintf(" (after %v)", row), nextFates[row.fate]...)
			}
		}
	}
	for _, gap := range listKnownGaps() {
		t.Logf("known gap in %d rows: %s", gapCounts[gap], gap)
		if gapCounts[gap] == 0 && !testing.Short() {
			t.Errorf("got no row for this gap, want that it is removed from the guarantees: %s", gap)
		}
	}
	for _, title := range slices.Sorted(maps.Keys(falseRows)) {
		const maxExamples = 5
		all := falseRows[title]
		t.Errorf("%s in %d rows:\n%s", title, len(all), strings.Join(all[:min(len(all), maxExamples)], "\n"))
	}
}
