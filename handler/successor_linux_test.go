package handler

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// parseJobs parses jobs such as "app@user:deploy=/bin/true". A name is optional.
func parseJobs(t *testing.T, texts string) (specs []Spec) {
	for text := range strings.FieldsSeq(texts) {
		name, rest, hasName := strings.Cut(text, "@")
		if !hasName {
			name, rest = "", text
		}
		spec := mustSpec(t, rest)
		spec.Name = name
		specs = append(specs, spec)
	}
	return specs
}

// changeJobs gives a host other jobs. After a restart, it delivers the queued events again, as the agent does.
func (h *testHost) changeJobs(specs []Spec, isRestart bool, queued ...Event) {
	h.config.Specs = specs
	if !isRestart {
		reload(h.t, h.engine, specs...)
		return
	}
	h.restart()
	for _, e := range queued {
		d := newDelivery(e)
		d.IsFromLog = true
		h.engine.Deliver(e, d)
	}
}

// The events a and b are queued when the jobs change.
func TestReloadAndRestartPassQueuedEventsToTheSameJobs(t *testing.T) {
	for name, test := range map[string]struct{ before, after, want string }{
		"renamed":         {"x@user=true", "y@user=true", "a:y:done b:y:done"},
		"edited":          {"x@user=false", "x@user=true", "a:x:done b:x:done"},
		"replaced":        {"x@user=false", "y@user=true", "a:y:done b:y:done"},
		"without a name":  {"user=false", "user=true", "a:user=true:done b:user=true:done"},
		"added":           {"x@user=true", "new@user=false x@user=true", "a:x:done b:x:done"},
		"removed":         {"x@user=true y@user:a=false", "x@user=true", "a:x:done a:y:removed b:x:done"},
		"narrower filter": {"x@user=true", "x@user:a=true", "a:x:done b:x:removed"},
		"swapped filters": {"x@user:a=true y@user:b=true", "x@user:b=true y@user:a=true", "a:y:done b:x:done"},
		"split":           {"x@user=true", "y@user:a=true z@user:b=true", "a:y:done b:z:done"},
		"split by tasks":  {"x@user=true", "y@user=true z@user=true", "a:y:done a:z:done b:y:done b:z:done"},
		"merged":          {"x@user:a=true y@user:b=true", "z@user=true", "a:z:done b:z:done"},
		"merged doubles":  {"x@user:a=true y@user:a=true", "z@user:a=true", "a:z:done a:y:removed"},
	} {
		for _, isRestart := range []bool{false, true} {
			before := parseJobs(t, test.before)
			for i := range before {
				before[i].Mistake = "its events stay queued"
			}
			runHost(t, func(t *testing.T, h *testHost) {
				events := []Event{
					deliver(h.engine, Event{Kind: KindUser, Name: "a"}),
					deliver(h.engine, Event{Kind: KindUser, Name: "b"}),
				}
				h.changeJobs(parseJobs(t, test.after), isRestart, events...)
				h.engine.Drain(t.Context())
				var runs []string
				for _, e := range events {
					for _, run := range h.listRuns(e.EventID) {
						runs = append(runs, fmt.Sprintf("%s:%s:%s", e.Name, run.JobName, run.State))
					}
				}
				if got := strings.Join(runs, " "); got != test.want {
					t.Errorf("%s, restart %t: got %q, expected %q", name, isRestart, got, test.want)
				}
				if got := h.engine.Problems(nil); len(got) != strings.Count(test.want, "removed") {
					t.Errorf("%s, restart %t: got %v, expected a warning only for a removed job", name, isRestart, got)
				}
			}, before...)
		}
	}
}

// The job x has completed the value a, and has failed for the event b.
func TestReloadAndRestartPassThePastToTheSameJobs(t *testing.T) {
	program := script(t, pickyProgram)
	for name, test := range map[string]struct {
		after     string
		completed int
		warning   string
	}{
		"renamed": {"y@set:a,user:b=P", 1, "handler y failed"},
		"edited":  {"x@set:a,user:b=true", 0, "handler x failed"},
		"split":   {"y@set:a=P z@user:b=P", 1, "handler z failed"},
		"copied":  {"y@set:a,user:b=P x@set:a,user:b=P", 1, "handler x failed"},
		"unnamed": {"set:a,user:b=P", 1, program + " failed"},
		"removed": {"y@set:c,user:d=P", 0, ""},
	} {
		for _, isRestart := range []bool{false, true} {
			runHost(t, func(t *testing.T, h *testHost) {
				value := h.runEvent(KindValue, "a", "good")
				h.runEvent(KindUser, "b", "bad")
				h.engine.SetValues(nil) // a repeated run must not hide lost progress
				h.changeJobs(parseJobs(t, strings.ReplaceAll(test.after, "P", program)), isRestart)
				when := fmt.Sprintf("%s, restart %t", name, isRestart)
				if got := h.engine.ValueProgress(value); got.Completed != test.completed {
					t.Errorf("%s: got %+v, expected %d completed jobs", when, got, test.completed)
				}
				if test.warning == "" {
					h.expectProblems(when)
				} else {
					h.expectProblems(when, test.warning)
					// The hint of the warning lists the runs under the job's present name.
					job := strings.TrimSuffix(strings.TrimPrefix(test.warning, "handler "), " failed")
					isFailure := func(run Run) bool { return run.IsUndone }
					if got := h.engine.Runs(RunFilter{Name: job}).Runs; job != program && !slices.ContainsFunc(got, isFailure) {
						t.Errorf("%s: got the runs %+v of %s, expected the failure", when, got, job)
					}
				}
			}, parseJobs(t, "x@set:a,user:b="+program)...)
		}
	}
}

// The job z inherits the queued event of x, although y continues x.
func TestInheritedEventWaitsForTheEarlierRunOfItsName(t *testing.T) {
	skipIfShort(t)
	gate, results := folder(t)+"/go", make(chan Result, 10)
	before := parseJobs(t, "other@member-join=true x@user:a,user:b=true")
	before[1].Program = script(t, "until [ -e "+gate+" ]; do sleep 0.01; done")
	before[1].Settings.Readable = []string{filepath.Dir(gate)}
	r := launch(t, Config{Specs: before, OnResult: func(r Result) { results <- r }})
	deliver(r, Event{Kind: KindUser, Name: "b", LTime: 1})
	waitUntil(t, "the first event runs", func() bool { return r.Stats()[1].Running == 1 })
	deliver(r, Event{Kind: KindUser, Name: "b", LTime: 2})
	reload(t, r, parseJobs(t, "other@member-join=true y@user:a=true z@user:b=true new@query=true")...)
	for _, kind := range []Kind{KindQuery, KindMemberJoin, KindMemberJoin} { // give z time to start by mistake
		deliver(r, Event{Kind: kind, Name: "x"})
		if got := receive(t, results).Event; got.Kind != kind {
			t.Fatalf("got a run for %s, expected only %s during the earlier run", got.formatKindAndName(), kind)
		}
	}
	write(t, gate, "", 0o644)
	if first, second := receive(t, results).Event.LTime, receive(t, results).Event.LTime; first != 1 || second != 2 {
		t.Errorf("got the events %d and %d, expected 1 and 2", first, second)
	}
}
