package secgossip

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// A host is down, and its certificate has expired. Then an upgrade restarts all other agents. They must still list the host,
// and `event --wait` must report that it lacks the event.
func TestDeadHostIsStillListedAfterARestart(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		c.issueFor(d, "d", time.Hour)
		a.start()
		b.start().join(a)
		d.start().join(a)
		c.settle()
		d.crash()
		time.Sleep(2 * time.Hour)
		const want = "a alive, b alive, d failed"
		if got := a.statuses(); got != want {
			t.Fatalf("a sees %q, want %q", got, want)
		}
		for _, h := range []*host{a, b} {
			h.stop()
			h.start()
			time.Sleep(2 * time.Minute)
		}
		for _, h := range []*host{a, b} {
			if got := h.statuses(); got != want {
				t.Errorf("after its restart %s sees %q, want %q", h.name, got, want)
			}
		}
		client := c.client("memo", "event:*")
		raw := client.sign("deploy", "v1")
		must(a.node.Fire(raw, client.publicKey()))(t)
		if _, confirmed, missing, err := client.follow(a, raw, time.Minute); len(missing) != 1 || err != nil {
			t.Errorf("%q have the event and %q are missing, want d; %v", confirmed, missing, err)
		}
	})
}

// An agent that restarts more often than ReconnectTimeout must still forget a failed host.
func TestRestartsDoNotKeepAFailedHost(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		for _, h := range []*host{a, b, d} {
			h.settings = func(config *Config) { config.ReconnectTimeout = 10 * time.Minute }
			if h.start(); h != a {
				h.join(a)
			}
		}
		c.settle()
		d.crash()
		for range 4 {
			time.Sleep(8 * time.Minute)
			a.stop()
			a.start()
		}
		time.Sleep(time.Minute)
		if got, want := a.statuses(), b.statuses(); got != want {
			t.Errorf("33 minutes after d has failed a sees %q and b %q", got, want)
		}
	})
}

// One host is off while another host leaves for good. The other members then forget the host that left, and restart. The
// host that was off must still learn that this host is gone.
func TestHostThatLeftForGoodIsNotMissedAfterRestarts(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d, off := c.host("a"), c.host("b"), c.host("d"), c.host("off")
		for _, h := range []*host{a, b, d, off} {
			h.settings = func(config *Config) { config.TombstoneTimeout = 5 * time.Minute }
			if h.start(); h != a {
				h.join(a)
			}
		}
		c.settle()
		off.stop()
		if err := d.node.Leave(); err != nil {
			t.Fatal(err)
		}
		d.stop()
		time.Sleep(10 * time.Minute)
		for _, h := range []*host{a, b} {
			h.stop()
			h.start()
			time.Sleep(30 * time.Second)
		}
		off.start()
		time.Sleep(2 * time.Minute)
		if got := off.problemTexts(); len(got) > 0 {
			t.Errorf("the host that was off sees %q, and has the problems %q", off.statuses(), got)
		}
	})
}

// A handler that maintains a list of hosts has seen d join. The agent of that handler is down when d leaves
// or is evicted.
func TestHostThatWasOffReportsAMemberThatWentMeanwhile(t *testing.T) {
	skipIfShort(t)
	for how, want := range map[string][]string{"leaves": {"member-leave d"}, "is evicted": {"member-evict d", "member-failed d"}} {
		t.Run(how, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				a, d, off := c.host("a").start(), c.host("d"), c.host("off")
				d.start().join(a)
				off.start().join(a)
				c.settle()
				off.stop()
				if how == "is evicted" {
					a.revoke(VerbEvict, "d")
				} else if err := d.node.Leave(); err != nil {
					t.Fatal(err)
				}
				d.stop()
				time.Sleep(time.Minute)
				before := len(off.observations.memberEvents())
				off.start()
				time.Sleep(2 * time.Minute)
				got := slices.DeleteFunc(off.observations.memberEvents()[before:], func(event string) bool { return !strings.HasSuffix(event, " d") })
				if !slices.Equal(got, want) {
					t.Errorf("got the events %q, want %q", got, want)
				}
			})
		})
	}
}
