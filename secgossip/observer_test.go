package secgossip

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

// The observer has already received member-failed for this member. So the eviction adds only member-evict.
func TestEvictionOfAFailedMemberReportsNoSecondFailure(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		d.crash()
		time.Sleep(time.Minute)
		a.revoke(VerbEvict, "d")
		c.settle()
		for _, h := range []*host{a, b} {
			got := slices.DeleteFunc(h.observations.memberEvents(), func(e string) bool { return e[len(e)-1] != 'd' })
			if want := []string{"member-join d", "member-failed d", "member-evict d"}; !slices.Equal(got, want) {
				t.Errorf("%s received %q, want %q", h.name, got, want)
			}
		}
	})
}

func TestObserverReceivesEveryEpochStep(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		c.rotate(a)
		d.stop()
		a.revoke(VerbEvict, "d")
		c.settle()
		want := []string{
			`install 2 by "a" for "operator"`, `use 2 by "a" for "operator"`, `remove 1 by "a" for "init"`,
			`install 3 by "a" for "revocation"`, `use 3 by "a" for "revocation"`, `remove 2 by "a" for "operator"`,
		}
		for _, h := range []*host{a, b} {
			if got := h.observations.epochEvents(); !slices.Equal(got, want) {
				t.Errorf("%s received %q, want %q", h.name, got, want)
			}
		}
		b.stop()
		b.observations.epochs = nil
		b.start().join(a)
		c.settle()
		if got := b.observations.epochEvents(); len(got) > 0 {
			t.Errorf("after a restart b received %q again", got)
		}
	})
}

// gatedObserver blocks in UserEvent until hold is closed.
type gatedObserver struct {
	*recorder
	hold chan struct{}
}

func (s gatedObserver) UserEvent(e Event) {
	<-s.hold
	s.recorder.UserEvent(e)
}

// Members do not send an accepted event again, so Close must deliver the queued events.
func TestAcceptedEventsAreDeliveredDuringClose(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, hold := c.host("a"), make(chan struct{})
		a.settings = func(config *Config) { config.Observer = gatedObserver{a.observations, hold} }
		a.start()
		memo := c.client("memo", "event:*")
		for i := range 10 {
			if err := memo.fire(a, "deploy", string(rune('0'+i))); err != nil {
				t.Fatal(err)
			}
		}
		time.AfterFunc(time.Second, func() { close(hold) })
		a.stop()
		if got := len(a.observations.names()); got != 10 {
			t.Errorf("%d of 10 events were delivered", got)
		}
	})
}

// watch polls the status of a member for d, and returns the sequence of its distinct statuses.
func (h *host) watch(name string, d time.Duration) (seen []Status) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for _, m := range h.node.Members() {
			if m.Name == name && (len(seen) == 0 || seen[len(seen)-1] != m.Status) {
				seen = append(seen, m.Status)
			}
		}
	}
	return seen
}

// awaitStatus reports whether a member reaches a status within 30 seconds.
func (h *host) awaitStatus(name string, want Status) bool {
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if m, ok := h.node.members.Get(name); ok && m.Status == want {
			return true
		}
	}
	return false
}

func TestMemberIsSuspectBeforeItFails(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		c.net.Host(d.addr.Addr()).Kill()
		if got, want := a.watch("d", 30*time.Second), []Status{StatusAlive, StatusSuspect, StatusFailed}; !slices.Equal(got, want) {
			t.Errorf("a sees d %q, want %q", got, want)
		}
		if got := b.node.Info()["gossip"]; got["members"] != "3" || got["failed"] != "1" || got["suspect"] != "0" {
			t.Errorf("b counts %s members, %s failed and %s suspect", got["members"], got["failed"], got["suspect"])
		}
	})
}

// A wrongly suspected member refutes the suspicion, and keeps receiving packets meanwhile.
func TestWronglySuspectedMemberBecomesAliveAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, d := c.startThree()
		c.net.Partition([]netip.Addr{d.addr.Addr()})
		if !a.awaitStatus("d", StatusSuspect) {
			t.Fatalf("a sees %q, and never that d is suspect", a.statuses())
		}
		if m, _ := a.node.members.Get("d"); len(a.node.members.Peers()) != 2 || m.Path == "" {
			t.Errorf("a talks to %d, and to d by %q", len(a.node.members.Peers()), m.Path)
		}
		c.net.Heal()
		if !a.awaitStatus("d", StatusAlive) {
			t.Errorf("a sees %q, and never that d is alive", a.statuses())
		}
		if got := slices.Index(a.observations.memberEvents(), "member-failed d"); got >= 0 {
			t.Error("a received member-failed for d")
		}
	})
}

func TestMemberIsLeavingUntilItHasLeft(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, d := c.startThree()
		if err := d.node.localRecord.Leave(); err != nil {
			t.Fatal(err)
		}
		if _, err := a.node.transport.Sync(t.Context(), memberlist.Address{Name: "d"}); err != nil {
			t.Fatal(err)
		}
		for _, h := range []*host{a, d} {
			if got, want := h.statuses(), "a alive, b alive, d leaving"; got != want {
				t.Errorf("%s sees %q, want %q", h.name, got, want)
			}
		}
		if err := d.node.Leave(); err != nil {
			t.Fatal(err)
		}
		c.settle()
		if got, want := a.statuses(), "a alive, b alive, d left"; got != want {
			t.Errorf("a sees %q, want %q", got, want)
		}
	})
}
