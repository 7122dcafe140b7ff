package runlog

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// request is an event for one job in the tests of undone work.
type request struct {
	payload   string
	job       string // "purge" if empty
	argument  string
	isRelease bool
	isForHost bool // the event names its hosts
}

// finishRequest delivers an event now, and ends its job in a state a second later.
func finishRequest(t *testing.T, l *Log, number int, r request, state outcome.State) Ref {
	t.Helper()
	event := newEvent(number)
	time.Sleep(time.Second)
	return finishEvent(t, l, event, r, state)
}

func finishEvent(t *testing.T, l *Log, event Delivery, r request, state outcome.State) Ref {
	t.Helper()
	event.Input = &outcome.Input{Payload: []byte(r.payload)}
	if r.isForHost {
		event.Targets = &outcome.Targets{Nodes: []string{"web-1"}}
	}
	job := Candidate{Name: cmp.Or(r.job, "purge"), Argument: r.argument, IsRelease: r.isRelease}
	ref := l.Deliver(event, []Candidate{job})[0]
	if slices.Contains([]outcome.State{outcome.Expired, outcome.Stalled, outcome.Removed, outcome.Dropped}, state) {
		l.EndWaiting(ref, state, "", "")
		return ref
	}
	check(t, l.Begin(ref, newStart(false)))
	l.End(ref, Result{State: state, End: time.Now()})
	return ref
}

func isUndone(l *Log, ref Ref) bool {
	run, _ := l.FindRun(ref)
	return run.IsUndone
}

func isWarning(l *Log, ref Ref) bool {
	run, _ := l.FindRun(ref)
	return run.IsWarning
}

func listUndone(l *Log) []Run { return l.List(func(run Run) bool { return run.IsUndone }) }

func TestLaterRunShortensAWarning(t *testing.T) {
	plain := func(payload string) request { return request{payload: payload} }
	release := func(payload string) request { return request{payload: payload, isRelease: true} }
	choice := func(payload string) request { return request{payload: payload, argument: payload} }
	trial := func(payload string) request { return request{payload: payload, isRelease: true, isForHost: true} }
	const day = 24 * time.Hour
	for name, test := range map[string]struct {
		first      request
		firstState outcome.State
		later      request
		laterState outcome.State
		warning    time.Duration // from the end of the first job; 0 if that job is no longer undone
	}{
		"same payload":                {plain("7"), outcome.Failed, plain("7"), outcome.Done, 0},
		"same payload, stopped":       {plain("7"), outcome.Failed, plain("7"), outcome.Stopped, 3 * day},
		"other payload":               {plain("7"), outcome.Failed, plain("8"), outcome.Done, time.Hour},
		"other payload fails":         {plain("7"), outcome.Failed, plain("8"), outcome.Failed, 3 * day},
		"interrupted":                 {plain("7"), outcome.Interrupted, plain("8"), outcome.Done, time.Hour},
		"other choice":                {choice("a"), outcome.Failed, choice("b"), outcome.Done, 3 * day},
		"missed":                      {plain("7"), outcome.Expired, plain("8"), outcome.Done, 3 * day},
		"missed, same payload":        {plain("7"), outcome.Expired, plain("7"), outcome.Done, 0},
		"dropped by a boot":           {plain("7"), outcome.Stalled, plain("8"), outcome.Done, 3 * day},
		"dropped by a reload":         {plain("7"), outcome.Removed, plain("8"), outcome.Done, 3 * day},
		"renamed job":                 {plain("7"), outcome.Removed, request{payload: "7", job: "clean"}, outcome.Done, 0},
		"release":                     {release("7"), outcome.Failed, release("8"), outcome.Done, 0},
		"release after a plain event": {plain("7"), outcome.Failed, release("8"), outcome.Done, time.Hour},
		"missed release":              {release("7"), outcome.Expired, release("8"), outcome.Done, 0},
		"trial after a miss":          {release("7"), outcome.Expired, trial("8"), outcome.Done, 3 * day},
		"trial after a failure":       {release("7"), outcome.Failed, trial("8"), outcome.Done, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			folder := t.TempDir()
			l := startLog(t, folder)
			ref := finishRequest(t, l, 1, test.first, test.firstState)
			endedAt := time.Now()
			finishRequest(t, l, 2, test.later, test.laterState)
			check(t, l.Close())
			l = openLog(t, folder)
			if got := isUndone(l, ref); got != (test.warning > 0) {
				t.Fatalf("%s: got undone %t, expected %t", name, got, !got)
			}
			if test.warning == 0 {
				return
			}
			time.Sleep(time.Until(endedAt.Add(test.warning - time.Second)))
			hasWarned := isWarning(l, ref)
			time.Sleep(time.Second)
			if !hasWarned || isWarning(l, ref) || !isUndone(l, ref) {
				t.Errorf("%s: got the warnings %t and %t, expected one that ends after %v, and an undone job",
					name, hasWarned, isWarning(l, ref), test.warning)
			}
		})
	}
}

func TestSuccessSettlesOnlyItsOwnJob(t *testing.T) {
	l, jobs := startLog(t, t.TempDir()), []Candidate{{Name: "app", IsRelease: true}, {Name: "migrate"}}
	var failed []Ref
	for number, state := range []outcome.State{outcome.Failed, outcome.Done} {
		event := newEvent(number)
		event.LTime += uint64(number)
		event.Input = &outcome.Input{Payload: fmt.Append(nil, number)}
		for _, ref := range l.Deliver(event, jobs) {
			check(t, l.Begin(ref, newStart(false)))
			l.End(ref, Result{State: state, End: time.Now()})
			failed = append(failed, ref)
		}
	}
	if got := listUndone(l); len(got) != 1 || got[0].Ref() != failed[1] {
		t.Errorf("got the undone jobs %+v, expected only the first migration", got)
	}
}

func TestMissAfterALaterSuccessIsNotUndone(t *testing.T) {
	for payload, isExpected := range map[string]bool{"7": false, "8": true} {
		synctest.Test(t, func(t *testing.T) {
			l, missed := startLog(t, t.TempDir()), newEvent(1)
			time.Sleep(time.Second)
			finishRequest(t, l, 2, request{payload: payload}, outcome.Done)
			if got := isUndone(l, finishEvent(t, l, missed, request{payload: "7"},
				outcome.Expired)); got != isExpected {
				t.Errorf("after a success for %s: got undone %t, expected %t", payload, got, isExpected)
			}
		})
	}
}

func TestDismissedJobStaysInTheHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		folder := t.TempDir()
		l := startLog(t, folder)
		dismissed := finishRequest(t, l, 1, request{payload: "7"}, outcome.Failed)
		other := finishRequest(t, l, 2, request{payload: "8"}, outcome.Failed)
		l.Dismiss(dismissed)
		check(t, l.Close())
		l = openLog(t, folder)
		if isWarning(l, dismissed) || !isWarning(l, other) || !isUndone(l, dismissed) {
			t.Errorf("got %+v, expected two undone jobs, and a warning for the second", listUndone(l))
		}
	})
}

func TestFileLosesPayloadsThatNoJobNeeds(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			folder := t.TempDir()
			l := startLog(t, folder)
			finishRequest(t, l, 1, request{payload: "undone"}, outcome.Failed)
			finishRequest(t, l, 2, request{payload: "finished"}, outcome.Done)
			hasPayload := func(text string) bool {
				return bytes.Contains(readLines(t, folder), base64.StdEncoding.AppendEncode(nil, []byte(text)))
			}
			for hour := 1; hour <= 4*24; hour++ {
				if restarts {
					check(t, l.Close())
					l = openLog(t, folder)
					check(t, l.Sync())
				}
				time.Sleep(time.Hour)
				l.Prune(hasHistory)
				if hour == 24 && (hasPayload("finished") || !hasPayload("undone")) {
					t.Errorf("after a day: got %s, expected only the undone payload", readLines(t, folder))
				}
			}
			if hasPayload("undone") {
				t.Errorf("after 4 days: got %s, expected no payload", readLines(t, folder))
			}
		})
	}
}

func TestOnlyAFailedLatestRunWarnsForAMonth(t *testing.T) {
	for state, life := range map[outcome.State]time.Duration{
		outcome.Failed: latestFailureLife, outcome.Interrupted: undoneLife, outcome.Expired: undoneLife,
	} {
		synctest.Test(t, func(t *testing.T) {
			folder := t.TempDir()
			l := startLog(t, folder)
			earlier := finishRequest(t, l, 1, request{payload: "a", argument: "a"}, state)
			latest := finishRequest(t, l, 2, request{payload: "b", argument: "b"}, state)
			time.Sleep(life - time.Second)
			l.Prune(hasHistory)
			check(t, l.Close())
			l = openLog(t, folder)
			if !isWarning(l, latest) || isWarning(l, earlier) {
				t.Errorf("%s: got %+v, expected a warning only for the latest run", state, listUndone(l))
			}
			time.Sleep(time.Second)
			if isWarning(l, latest) {
				t.Errorf("%s: got a warning after %v, expected none", state, life)
			}
		})
	}
}

func TestWarningCountsFromTheEndOfItsRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, event := startLog(t, t.TempDir()), newEvent(1)
		event.Input = new(outcome.Input)
		ref := deliverTo(l, event, "dump")[0]
		check(t, l.Begin(ref, newStart(false)))
		time.Sleep(40 * time.Hour)
		l.End(ref, Result{State: outcome.Interrupted, End: time.Now()})
		for _, want := range []bool{true, false} {
			time.Sleep(undoneLife - time.Hour)
			if got := isWarning(l, ref); got != want {
				t.Errorf("at %v: got a warning: %t, want %t", time.Now(), got, want)
			}
		}
	})
}

func TestClockThatWasAheadProlongsNoWarning(t *testing.T) {
	folder := t.TempDir()
	var ref Ref
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(365 * 24 * time.Hour)
		ref = finishRequest(t, startLog(t, folder), 1, request{payload: "7"}, outcome.Failed)
	})
	synctest.Test(t, func(t *testing.T) { // its clock starts a year earlier
		l := openLog(t, folder)
		for _, want := range []bool{true, false} {
			if got := isWarning(l, ref); got != want {
				t.Errorf("at %v: got a warning: %t, want %t", time.Now(), got, want)
			}
			time.Sleep(latestFailureLife)
		}
	})
}
