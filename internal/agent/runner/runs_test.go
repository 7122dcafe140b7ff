package runner

import (
	"fmt"
	"testing"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
)

func TestFailureStaysInTheListOfRuns(t *testing.T) {
	var runs []handler.Result
	for id := range 30 {
		runs = append(runs, handler.Result{Event: handler.Event{EventID: fmt.Sprint(id)}})
	}
	failed := []handler.RunState{{Result: runs[0]}}
	for _, c := range []struct {
		history []handler.Result
		limit   int
		want    string
	}{
		{runs, link.DefaultRuns, "20 from 29 to 0"},
		{runs[5:], link.DefaultRuns, "20 from 29 to 0"},
		{runs[:2], link.DefaultRuns, "2 from 1 to 0"},
		{runs, 2, "2 from 29 to 28"},
	} {
		list := selectRuns(c.history, failed, &link.RunsRequest{Handler: -1, Limit: c.limit})
		got := fmt.Sprintf("%d from %s to %s", len(list), list[0].Event.EventID, list[len(list)-1].Event.EventID)
		if got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
