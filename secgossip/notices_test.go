package secgossip

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"
)

// slowObserver needs 20 ms for each event, like an agent with busy handlers.
type slowObserver struct{ *recorder }

func (o slowObserver) UserEvent(e Event) {
	time.Sleep(20 * time.Millisecond)
	o.recorder.UserEvent(e)
}

// A host fails during a flood of events. A handler must remove it from a load balancer, so member-failed must not be dropped.
func TestHostThatFailsDuringAFloodOfEventsIsReported(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		b.settings = func(config *Config) { config.Observer = slowObserver{b.observations} }
		a.start()
		b.start().join(a)
		d.start().join(a)
		c.settle()
		client := c.client("memo", "event:*")
		for i := range 5000 {
			if i == 4500 {
				d.crash()
			}
			if err := client.fire(a, "tick", fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		time.Sleep(2 * time.Minute)
		if got := len(b.observations.receivedEvents()); got != 5000 {
			t.Errorf("b received %d events, want 5000", got)
		}
		if got := b.observations.memberEvents(); b.statuses() != "a alive, b alive, d failed" || !slices.Contains(got, "member-failed d") {
			t.Errorf("b sees %q and its observer received %q, want member-failed d", b.statuses(), got)
		}
	})
}

// The observer does not return. Membership must not wait for it, and dropped calls must be counted and logged.
func TestDroppedNoticesAreCountedAndLogged(t *testing.T) {
	var log strings.Builder
	n := newNotices(slog.New(slog.NewTextHandler(&log, nil)))
	for range maxEventNotices {
		n.events <- func() {}
	}
	calls := 0
	for range maxChangeNotices + 10 {
		n.addChange(func() { calls++ })
	}
	if got := n.droppedCount.Load(); got != 10 || strings.Count(log.String(), "\n") != 1 {
		t.Errorf("%d calls are counted as dropped, want 10; the log is %q, want one line", got, &log)
	}
	n.runRemaining()
	if calls != maxChangeNotices {
		t.Errorf("the observer received %d member events, want %d", calls, maxChangeNotices)
	}
}

// blockedObserver does not return from the first event until the test ends.
type blockedObserver struct {
	*recorder
	release chan struct{}
}

func (o blockedObserver) UserEvent(Event) { <-o.release }

// A client asks for the handler results of an event that still waits for the observer. The answer must not be
// "no handler", so the agent must know the event.
func TestAcceptedEventIsReportedBeforeTheObserverIsReady(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, release := c.host("a"), make(chan struct{})
		var accepted []string
		a.settings = func(config *Config) {
			config.Observer = blockedObserver{a.observations, release}
			config.Accepted = func(e Event) { accepted = append(accepted, string(e.Payload)) }
		}
		a.start()
		client := c.client("memo", "event:*")
		for _, payload := range []string{"1", "2", "3"} {
			if err := client.fire(a, "deploy", payload); err != nil {
				t.Fatal(err)
			}
		}
		if want := []string{"1", "2", "3"}; !slices.Equal(accepted, want) {
			t.Errorf("the node has reported %q, want %q", accepted, want)
		}
		close(release)
	})
}

// Events that expire while they wait for a busy observer run no handler. `status` must name them, also after a restart.
func TestEventThatExpiresInTheQueueIsMissed(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, release := c.host("a"), make(chan struct{})
		missed := make(map[[16]byte]string)
		a.settings = func(config *Config) {
			config.Observer = blockedObserver{a.observations, release}
			config.Missed = func(e Event) bool { missed[e.ID] = e.Name; return true }
		}
		a.start()
		client := c.client("memo", "event:*")
		for _, name := range []string{"first", "second"} {
			if err := client.fire(a, name, ""); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Hour)
		close(release)
		time.Sleep(time.Minute)
		if got := a.node.events.MissedEvents(); len(got) != 1 || got[0].Name != "second" || len(missed) != 1 {
			t.Errorf("missed events %v, and reported %v; want the second", got, missed)
		}
		clear(missed)
		a.stop()
		a.start()
		if len(missed) != 1 {
			t.Errorf("after a restart the node has reported %v, want the second event", missed)
		}
	})
}
