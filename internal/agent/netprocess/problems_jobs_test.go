package netprocess

import (
	"strings"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/problem"
)

func TestBacklogHasItsLengthAndAge(t *testing.T) {
	now := time.Now()
	queue := func(name string, length uint32, age time.Duration) link.Handler {
		return link.Handler{Record: &secgossipv1.Handler{Name: name, Waiting: length}, WaitingSince: now.Add(-age).UnixMicro()}
	}
	short := queue("flush", 900, backlogAge-time.Second)
	if got := backlogProblems([]link.Handler{short, {}}, now); len(got) > 0 {
		t.Errorf("got %v, expected no advice for a burst", got)
	}
	got := backlogProblems([]link.Handler{short, queue("dump", 1, time.Minute), queue("handlers/purge", 40, time.Hour)}, now)
	const expected = "events are queued: 40 events for handlers/purge, the oldest for 1h; 1 event for dump, the oldest for 1m"
	if len(got) != 1 || got[0].What != expected || got[0].Severity != problem.Advice ||
		!strings.Contains(got[0].Next, "`secgossip handlers stop purge`") {
		t.Errorf("got %+v, expected the advice %q", got, expected)
	}
}

func TestDroppedEventsAreWarningsWithTheirReason(t *testing.T) {
	got := droppedEventProblems([]link.DroppedEvents{
		{Name: "purge", State: "expired", Count: 2, Client: "ci"},
		{Name: "reboot", State: "stalled", Reason: "the host booted", Count: 1, Client: "op"},
		{Name: "drain", State: "expired", Count: 1, Client: "op"},
		{Name: "purge", State: "dropped", Reason: "the queue was full", Count: 7, Client: "ci"},
	})
	expected := []struct{ code, what, next string }{
		{"events-expired", "3 events expired while this host was down or cut off: drain by op", "dismiss NAME"},
		{"events-dropped", "1 event did not run, because the host booted: reboot by op", "dismiss reboot"},
		{"handler-dropped", "7 events did not run, because the queue was full: 7 of purge", "dismiss purge"},
	}
	if len(got) != len(expected) {
		t.Fatalf("got %v, expected %v", got, expected)
	}
	for i, p := range got {
		if e := expected[i]; p.Code != e.code || p.Severity != problem.Warning || !strings.HasPrefix(p.What, e.what) ||
			!strings.Contains(p.Next, e.next) {
			t.Errorf("got %+v, expected a warning with %v", p, e)
		}
	}
}
