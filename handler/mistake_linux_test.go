package handler

import (
	"strings"
	"testing"
)

// Threat L14.
func TestJobWithAMistakeCannotRun(t *testing.T) {
	skipIfShort(t)
	broken := everyEvent("true broken")
	broken.Mistake = "readable: the list is empty"
	results := make(chan Result, 2)
	r := launch(t, Config{
		Specs: []Spec{broken, everyEvent("true other")}, OnResult: func(r Result) { results <- r },
	})
	deliver(r, Event{Kind: KindUser, Name: "x"})
	if got := receive(t, results); got.Number != 1 || !got.Done() {
		t.Errorf("got %+v, expected a success of the other job", got)
	}
	if got := r.Stats()[0]; !strings.Contains(got.Degraded, broken.Mistake) || got.Waiting != 1 {
		t.Errorf("got %+v, expected a degraded job with a waiting event", got)
	}
}
