package handler

import (
	"crypto/sha256"
	"testing"
)

func TestEventDoesNotRunAgainAfterItsHandlerWasEdited(t *testing.T) {
	needConfinement(t)
	before := everyEvent(script(t, "exit 0"))
	otherFilter, named := before, before
	otherFilter.Filters, named.Name = []Filter{{Kind: KindUser, Name: "deploy"}}, "deploy"
	d := newDisk(t)
	run := func(spec Spec) Result {
		results := make(chan Result, 1)
		r := launch(t, d.config(spec, results))
		defer closeRunner(t, r)
		r.Dispatch(oneEvent)
		return receive(t, results)
	}
	if got := run(before); !got.Done() {
		t.Fatalf("the first run ended with %v, want a success", got.Err)
	}
	for change, spec := range map[string]Spec{"another filter": otherFilter, "a name": named} {
		if got := run(spec); got.Err != ErrRepeated {
			t.Errorf("with %s: got %v, want %v", change, got.Err, ErrRepeated)
		}
	}
}

func TestRunInTheJournalOfAnEarlierReleaseIsNotRepeated(t *testing.T) {
	d, spec := newDisk(t), everyEvent("/bin/deploy")
	oldKey := sha256.Sum256([]byte("13:*=/bin/deploy5:alice2:0a"))
	d.starts[[16]byte(oldKey[:16])] = true
	w, e := &worker{spec: spec, title: spec.title(), config: Config{Journal: d}}, oneEvent
	if _, err := w.recordStart(&e); err != ErrRepeated {
		t.Errorf("got %v, want %v", err, ErrRepeated)
	}
}

// After OnBegun, the agent stores the handlers without a result as running. A duplicate must not be among them.
func TestDuplicateEndsBeforeItCountsAsBegun(t *testing.T) {
	needConfinement(t)
	results, resultsAtBegin := make(chan Result, 2), make(chan int, 2)
	config := newDisk(t).config(everyEvent(script(t, "exit 0")), results)
	config.OnBegun = func(Event) { resultsAtBegin <- len(results) }
	r := launch(t, config)
	for _, want := range []int{0, 2} {
		r.Dispatch(oneEvent)
		if got := receive(t, resultsAtBegin); got != want {
			t.Errorf("got %d results before OnBegun, want %d", got, want)
		}
	}
}
