package handler

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/secgossip/secgossip/handler/internal/runlog"
	"github.com/secgossip/secgossip/internal/test/fixture"
)

func reload(t *testing.T, en *Engine, specs ...Spec) Changes {
	t.Helper()
	changes, err := en.Reload(specs, Settings{})
	if err != nil {
		t.Fatal(err)
	}
	return changes
}

func TestReloadThatIsRefusedChangesNothing(t *testing.T) {
	results := make(chan Result, 10)
	kept, other := everyEvent(script(t, "echo kept")), everyEvent(script(t, "echo other"))
	r := launch(t, Config{Specs: []Spec{kept}, OnResult: func(r Result) { results <- r }})
	missing, senseless := everyEvent("/no/such/program"), other
	senseless.Settings.Queue = -1
	_, err := r.Reload([]Spec{other, missing, senseless}, Settings{})
	if err == nil || !strings.Contains(err.Error(), "/no/such/program") || !strings.Contains(err.Error(), "queue -1") {
		t.Errorf("got %v, want both problems", err)
	}
	if matched := r.Matching(deliver(r, Event{Kind: KindUser, Name: "x"})); matched != 1 {
		t.Errorf("%d handlers matched, want the one of before", matched)
	}
	if got := receive(t, results); got.Stdout.String() != "kept\n" {
		t.Errorf("got %q, want the handler of before", got.Stdout)
	}
}

func TestUnchangedHandlerKeepsItsCountersAndQueue(t *testing.T) {
	fixture.SkipIfShort(t)
	dir := writableFolder(t)
	waits := everyEvent(script(t, "until [ -e "+dir+"/go ]; do sleep 0.01; done"))
	waits.Name, waits.Settings.Writable = "waits", []string{dir}
	gone, fresh := everyEvent(script(t, "exit 0")), everyEvent(script(t, "exit 0"))
	gone.Name, fresh.Name = "gone", "fresh"
	fresh.Filters = []Filter{{KindUser, "other"}} // with a common filter, it would continue the job that is gone
	results := make(chan Result, 10)
	r := launch(t, Config{Specs: []Spec{gone, waits}, OnResult: func(r Result) {
		if r.Program == waits.Program {
			results <- r
		}
	}})
	for range 3 {
		deliver(r, Event{Kind: KindUser, Name: "x"})
	}
	waitUntil(t, "one runs", func() bool { return r.Stats()[1].Running == 1 })
	got := reload(t, r, waits, fresh)
	if diff := cmp.Diff(Changes{Added: []string{"fresh"}, Removed: []string{"gone"}}, got); diff != "" {
		t.Errorf("changes (-want +got):\n%s", diff)
	}
	stats := r.Stats()
	if stats[0].Title() != "waits" || stats[0].Running != 1 || stats[0].Waiting != 2 || stats[0].Number != 0 {
		t.Errorf("got %+v, want one running and two waiting", stats[0])
	}
	write(t, dir+"/go", "", 0o644)
	for range 3 {
		if got := receive(t, results); !got.Done() || got.Number != 0 {
			t.Errorf("handler %d: %v", got.Number, got.Err)
		}
	}
	if got := reload(t, r, waits, fresh); !got.None() {
		t.Errorf("nothing was changed, and got %+v", got)
	}
}

// The active run continues with the old settings. Queued events run afterwards with the new settings.
func TestChangedHandlerTakesOverQueuedEvents(t *testing.T) {
	fixture.SkipIfShort(t)
	dir := writableFolder(t)
	text := fmt.Sprintf("echo begin $SERF_USER_LTIME >> %s/order; until [ -e %[1]s/go ]; do sleep 0.01; done; "+
		"echo end $SERF_USER_LTIME >> %[1]s/order", dir)
	before := everyEvent(script(t, text))
	before.Name, before.Settings.Writable = "deploy", []string{dir}
	after := before
	after.Settings.Timeout = time.Minute
	other := Spec{Filters: []Filter{{Kind: KindMemberJoin}}, Program: script(t, "exit 0")}
	before.Filters, after.Filters = []Filter{{Kind: KindUser}}, []Filter{{Kind: KindUser}}
	results := make(chan Result, 10)
	r := launch(t, Config{Specs: []Spec{before, other}, OnResult: func(r Result) { results <- r }})
	deliver(r, Event{Kind: KindUser, Name: "x", LTime: 1})
	waitUntil(t, "the first runs", func() bool { return r.Stats()[0].Running == 1 })
	deliver(r, Event{Kind: KindUser, Name: "x", LTime: 2})
	if got := reload(t, r, after, other); !slices.Equal(got.Changed, []string{"deploy"}) {
		t.Errorf("changed %q", got.Changed)
	}
	// Run another handler, which gives the changed handler enough time to start by mistake.
	deliver(r, Event{Kind: KindMemberJoin})
	receive(t, results)
	if got := r.Stats()[0]; got.Waiting != 1 || got.Running != 0 {
		t.Errorf("%d events wait and %d are run, want 1 and 0", got.Waiting, got.Running)
	}
	write(t, dir+"/go", "", 0o644)
	for range 2 {
		if got := receive(t, results); !got.Done() {
			t.Errorf("got %v", got.Err)
		}
	}
	if got, want := read(t, dir+"/order"), "begin 1\nend 1\nbegin 2\nend 2\n"; got != want {
		t.Errorf("order %q, want %q", got, want)
	}
}

func TestRunOfARemovedJobIsNotCutShort(t *testing.T) {
	dir := writableFolder(t)
	spec := everyEvent(script(t, "until [ -e "+dir+"/go ]; do sleep 0.01; done; echo done"))
	spec.Settings.Writable = []string{dir}
	results := make(chan Result, 1)
	r := launch(t, Config{Specs: []Spec{spec}, OnResult: func(r Result) { results <- r }})
	deliver(r, Event{Kind: KindUser, Name: "x"})
	waitUntil(t, "it runs", func() bool { return r.Stats()[0].Running == 1 })
	reload(t, r)
	if matched := r.Matching(Event{Kind: KindUser, Name: "x"}); matched != 0 {
		t.Errorf("%d handlers matched, want none", matched)
	}
	if err := os.WriteFile(dir+"/go", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if got := receive(t, results); got.Stdout.String() != "done\n" {
		t.Errorf("got %q, %v", got.Stdout, got.Err)
	}
}

// Two handlers write to one file, and a reload comes while the first one runs.
func TestReloadDoesNotLetARunOvertakeAnother(t *testing.T) {
	fixture.SkipIfShort(t)
	first := Spec{
		Name: "first", Filters: []Filter{{KindUser, "first"}},
		Program: "until [ -e %[1]s/go ]; do sleep 0.01; done; echo first >> %[1]s/order",
	}
	second := Spec{Name: "second", Filters: []Filter{{KindUser, "second"}}, Program: "echo second >> %[1]s/order"}
	changed := first
	changed.Settings.Timeout = time.Minute
	for what, after := range map[string][]Spec{
		"changed":              {changed, second},
		"changed and moved":    {second, changed},
		"removed":              {second},
		"both changed":         {changed, {Name: "second", Filters: second.Filters, Program: second.Program + " "}},
		"the other one is new": {changed, {Name: "new", Filters: second.Filters, Program: second.Program}},
	} {
		t.Run(what, func(t *testing.T) {
			dir := writableFolder(t)
			in := func(specs ...Spec) []Spec {
				return mapSlice(specs, func(s Spec) Spec {
					s.Program, s.Settings.Writable = fmt.Sprintf(s.Program, dir), []string{dir}
					return s
				})
			}
			other := Spec{Name: "other", Filters: []Filter{{Kind: KindMemberJoin}}, Program: "true"}
			ended := make(chan string, 10)
			r := launch(t, Config{
				Specs:    append(in(first, second), other),
				OnResult: func(r Result) { ended <- r.Event.formatKindAndName() },
			})
			deliver(r, Event{Kind: KindUser, Name: "first"})
			waitUntil(t, "the first runs", func() bool { return r.Stats()[0].Running == 1 })
			reload(t, r, append(in(after...), other)...)
			deliver(r, Event{Kind: KindUser, Name: "second"})
			deliver(r, Event{Kind: KindMemberJoin}) // gives the second handler time to start by mistake
			if got := receive(t, ended); got != string(KindMemberJoin) {
				t.Errorf("%s did not wait", got)
			}
			write(t, dir+"/go", "", 0o644)
			for range 2 {
				receive(t, ended)
			}
			if got, want := read(t, dir+"/order"), "first\nsecond\n"; got != want {
				t.Errorf("got order %q, want %q", got, want)
			}
		})
	}
}

func TestHandlerThatIsAddedAgainWaitsForItsLastRun(t *testing.T) {
	fixture.SkipIfShort(t)
	dir := writableFolder(t)
	spec := Spec{
		Name: "deploy", Filters: []Filter{{Kind: KindUser}},
		Program: "touch " + dir + "/$SERF_USER_EVENT; until [ -e " + dir + "/go ]; do sleep 0.01; done",
	}
	spec.Settings.Writable = []string{dir}
	other := Spec{Name: "other", Filters: []Filter{{Kind: KindMemberJoin}}, Program: "true"}
	r := launch(t, Config{Specs: []Spec{other, spec}})
	deliver(r, Event{Kind: KindUser, Name: "first"})
	waitUntil(t, "it runs", func() bool { return fileExists(dir + "/first") })
	reload(t, r, other)
	reload(t, r, other, spec)
	spec.Settings.Timeout = time.Minute
	reload(t, r, other, spec)
	deliver(r, Event{Kind: KindUser, Name: "second"})
	const others = 10 // these runs give the handler time to start by mistake
	for range others {
		deliver(r, Event{Kind: KindMemberJoin})
	}
	waitUntil(t, "the other handler has run", func() bool { return r.Stats()[0].Runs == others })
	if fileExists(dir + "/second") {
		t.Error("two runs of one handler overlap")
	}
	write(t, dir+"/go", "", 0o644)
	waitUntil(t, "it has run", func() bool { return r.Stats()[1].Runs == 1 })
}

func TestRunsKeepTheirHandlerWhenNumbersChange(t *testing.T) {
	on := func(name string) Spec {
		return Spec{Name: name, Filters: []Filter{{KindUser, name}}, Program: "echo " + name}
	}
	results := make(chan Result, 2)
	r := launch(t, Config{Specs: []Spec{on("gone"), on("kept")}, OnResult: func(r Result) { results <- r }})
	for _, name := range []string{"gone", "kept"} {
		deliver(r, Event{Kind: KindUser, Name: name})
		receive(t, results)
	}
	reload(t, r, on("kept"), on("new"))
	history := listFinishedRuns(r)
	if got := []int{history[0].Number, history[1].Number}; !slices.Equal(got, []int{RemovedJob, 0}) {
		t.Errorf("got handlers %d, want %d", got, []int{RemovedJob, 0})
	}
}

// The title of an unnamed handler contains its program. A new program for the same events must still inherit
// the queue and the counters.
func TestHandlerWithANewProgramKeepsQueueAndCounters(t *testing.T) {
	dir := writableFolder(t)
	spec := Spec{
		Filters: []Filter{{KindUser, "deploy"}}, Program: "until [ -e " + dir + "/go ]; do sleep 0.01; done; exit 1",
	}
	spec.Settings.Writable, spec.Settings.Queue = []string{dir}, 2
	results := make(chan Result, 10)
	r := launch(t, Config{Specs: []Spec{spec}, OnResult: func(r Result) { results <- r }})
	dispatch := func() { deliver(r, Event{Kind: KindUser, Name: "deploy"}) }
	dispatch()
	waitUntil(t, "it runs", func() bool { return r.Stats()[0].Running == 1 })
	for range 3 {
		dispatch() // the third event overflows the queue
	}
	former := r.Stats()[0]
	spec.Program = "echo second"
	if got := reload(t, r, spec); !slices.Equal(got.Changed, []string{"user:deploy=echo second"}) ||
		len(got.Added)+len(got.Removed) > 0 {
		t.Errorf("got %+v, want one that was changed", got)
	}
	if got := r.Stats()[0]; got.Waiting != 2 || got.Dropped != 1 || !got.Last.Equal(former.Last) {
		t.Errorf("got %+v after %+v", got, former)
	}
	write(t, dir+"/go", "", 0o644)
	for _, want := range []string{"", "second\n", "second\n"} {
		if got := receive(t, results); got.Stdout.String() != want || got.Number != 0 {
			t.Errorf("handler %d printed %q, want %q", got.Number, got.Stdout, want)
		}
	}
	if got := r.Stats()[0]; got.Runs != 3 || got.Failures != 1 {
		t.Errorf("%d runs and %d failures, want 3 and 1", got.Runs, got.Failures)
	}
	for _, run := range listFinishedRuns(r) {
		if run.Number != 0 {
			t.Errorf("a run belongs to handler %d", run.Number)
		}
	}
	// Decreasing counters would look like a restart of the agent, and monitoring would count the failures
	// again.
	want := Totals{Runs: 3, Failures: 1, Dropped: 1}
	reload(t, r)
	if r.Totals() != want {
		t.Errorf("without the handler: got %+v, want %+v", r.Totals(), want)
	}
}

func TestMostSimilarHandlerIsThePredecessor(t *testing.T) {
	for _, test := range []struct {
		before, now string
		want        []int // index of each predecessor; -1 for a new handler
	}{
		{"user=/a user=/b", "user=/b user=/a", []int{1, 0}},
		{"user=/a user=/b", "user=/c user=/a", []int{1, 0}},
		{"user=/a user=/a", "user=/a", []int{0}},
		{"user:x=/a", "user:x,user:y=/a", []int{0}},
		{"user=/a query=/b", "query=/a user=/b", []int{0, 1}},
		{"user=/a", "query=/b", []int{-1}},
		{"deploy@user=/a", "deploy@query=/b", []int{0}},
		{"deploy@user=/a", "user=/a", []int{0}},
		{"deploy@user=/a", "other@user=/a", []int{0}},
		{"deploy@user=/a", "other@user=/b user=/b", []int{0, -1}},
	} {
		before, now := mapSlice(parseJobs(t, test.before), Spec.identify), mapSlice(parseJobs(t, test.now),
			Spec.identify)
		got := slices.Repeat([]int{-1}, len(now))
		for predecessor, successor := range runlog.FindSuccessors(before, now) {
			if successor >= 0 {
				got[successor] = predecessor
			}
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%q after %q: got %d, want %d", test.now, test.before, got, test.want)
		}
	}
}
