package activity

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

func at(minute int) time.Time { return time.Date(2026, 1, 2, 3, minute, 0, 0, time.UTC) }

// report returns the report of one host about a run for the value deploy. The run takes a minute.
func report(id, text, node string, minute int, state State) Change {
	run := Run{Node: node, ID: id, State: state, Begin: at(minute), End: at(minute + 1)}
	return Change{ID: id, Kind: KindValue, Name: "deploy", Text: text, Client: "ci", Time: run.Begin, Runs: []Run{run}}
}

func event(id string, ltime uint64, minute int, runs ...Run) Change {
	for i := range runs {
		runs[i].Begin = at(minute)
	}
	return Change{ID: id, Kind: KindEvent, Name: "restart", Text: "app", LTime: ltime, Time: at(minute), Runs: runs}
}

func describe(changes []Change) string {
	var lines []string
	for _, c := range changes {
		line := fmt.Sprintf("%s: %s", c.Title(), c.State)
		if !c.End.IsZero() {
			line += fmt.Sprint(" at ", c.End.Minute())
		}
		for _, run := range c.Runs {
			line += fmt.Sprintf(", %s %s", run.Node, run.State)
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

func TestReportsBecomeOneChangeForEachRollout(t *testing.T) {
	stored := report("value", "v1", "", 4, "")
	stored.Runs = nil
	withoutHandler := stored
	withoutHandler.ID, withoutHandler.Time = "step", at(0)
	for name, test := range map[string]struct {
		reports []Change
		want    string
	}{
		"steps, a host without a handler, the stored value and a late host": {
			[]Change{withoutHandler, report("1", "v1", "a", 1, Done), report("2", "v1", "b", 2, Done), stored,
				report("value", "v1", "c", 50, Done)},
			"deploy v1: done, a done, b done, c done",
		},
		"a failure that lasts": {
			[]Change{report("1", "v2", "a", 0, Done), report("2", "v2", "b", 1, Failed),
				report("3", "v1", "a", 5, Done)},
			"deploy v1: done, a done; deploy v2: failed, a done, b failed",
		},
		"a rollback keeps the failure": {
			[]Change{report("1", "v2", "a", 0, Failed), report("2", "v3", "a", 2, Failed),
				report("3", "v1", "a", 5, Done)},
			"deploy v1: done, a done; deploy v3: repaired at 6, a repaired; deploy v2: repaired at 6, a repaired",
		},
		"an active rollback has repaired nothing yet": {
			[]Change{report("1", "v2", "a", 0, Failed), report("2", "v1", "a", 5, Running)},
			"deploy v1: running, a running; deploy v2: failed, a failed",
		},
		"a second attempt with the same text": {
			[]Change{report("1", "v2", "a", 0, Failed), report("2", "v2", "a", 2, Done)},
			"deploy v2: done, a done; deploy v2: repaired at 3, a repaired",
		},
		"a canary long before": {
			[]Change{report("1", "v2", "a", 0, Done), report("2", "v2", "b", 30, Done)},
			"deploy v2: done, b done; deploy v2: done, a done",
		},
		"a success for another name repairs nothing": {
			[]Change{report("1", "v2", "a", 0, Failed), event("2", 1, 5, Run{Node: "a", State: Done})},
			"restart app: done, a done; deploy v2: failed, a failed",
		},
		"a later event repairs no event": {
			[]Change{event("1", 1, 0, Run{Node: "a", State: Failed}), event("2", 2, 5, Run{Node: "a", State: Done})},
			"restart app: done, a done; restart app: failed, a failed",
		},
		"a host that has left is no problem": {
			[]Change{report("1", "v2", "gone", 0, Failed), report("2", "v2", "a", 1, Done)},
			"deploy v2: done, gone gone, a done",
		},
		"only events with one Lamport time are steps": {
			[]Change{event("1", 7, 0, Run{Node: "a", State: Done}), event("2", 7, 1), event("3", 8, 2)},
			"restart app: ; restart app: done, a done",
		},
	} {
		random := rand.New(rand.NewPCG(1, 2))
		for range 10 { // hosts answer in any order
			r := test.reports
			random.Shuffle(len(r), func(i, j int) { r[i], r[j] = r[j], r[i] })
			if got := describe(Merge(r, func(node string) bool { return node != "gone" })); got != test.want {
				t.Fatalf("%s:\ngot  %s\nwant %s", name, got, test.want)
			}
		}
	}
}

func presence(node string, state State, since time.Time) Presence {
	return Presence{Node: node, State: state, Time: since}
}

func TestAbsencesEndWhenTheHostReturns(t *testing.T) {
	past := []Presence{
		presence("back", Failed, at(1)), presence("back", Done, at(5)),
		presence("down", Failed, at(6)), presence("new", Done, at(7)),
		presence("returned-unseen", Stopped, at(8)), presence("vanished", Failed, at(9)),
		presence("forgotten", Failed, at(10)),
	}
	present := []Presence{
		presence("back", Done, at(5)),
		presence("down", Failed, at(6)), presence("new", Done, at(7)),
		presence("returned-unseen", Done, at(20)),
		presence("vanished", Gone, at(19)),
		presence("down-unseen", Failed, at(21)), presence("steady", Done, at(0)),
	}
	want := []string{
		"back stopped answering: repaired at 5", "down stopped answering: failed", "new joined: ",
		"returned-unseen stopped: stopped at 20", "vanished left the cluster: gone", "forgotten left the cluster: gone",
		"down-unseen stopped answering: failed",
	}
	if got := strings.Split(describe(ListAbsences(past, present)), "; "); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
