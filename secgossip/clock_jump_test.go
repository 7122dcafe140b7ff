package secgossip

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/members"
)

// A host resumes in another network, and its clock is 400 days ahead for a minute. By that clock its
// certificate has expired, so the node cannot sign a record with its new address until later.
func TestNodeReturnsAfterItsClockJumped(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, d := c.host("a"), c.host("d")
		has := addresses(d.addr.Addr().String())
		d.bindWithAddresses("0.0.0.0:7946", has)
		ahead, _ := d.skewClock()
		a.start()
		d.start().join(a)
		c.settle()
		ahead.Store(int64(400 * 24 * time.Hour))
		second := netip.MustParseAddr("198.51.100.1")
		has.Store(&[]netip.Addr{d.addr.Addr(), second})
		time.Sleep(time.Minute)
		ahead.Store(0)
		time.Sleep(5 * time.Minute)
		if rotation := c.rotate(a); len(rotation.Missing) > 0 {
			t.Errorf("with the clock right again %q did not follow a rotation", rotation.Missing)
		}
		a.wantStatuses(t, "a alive, d alive")
		if told := a.node.roster.Get("d").Record.Endpoints; !slices.Contains(told, netip.AddrPortFrom(second, 7946)) {
			t.Errorf("a has d at %v, want %v too", told, second)
		}
	})
}

// The clock of a host was ahead and is corrected. After a restart, its records have lower sequence numbers
// than before. Members must not conclude that two hosts share one identity.
func TestHostWhoseClockWasSetBackIsNotReportedAsCopied(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(5)
		d := c.host("d")
		ahead, _ := d.skewClock()
		for _, wrong := range []time.Duration{0, time.Hour, 0, 0} {
			d.start().join(all[1])
			ahead.Store(int64(wrong))
			for range 60 {
				time.Sleep(time.Second)
				for _, h := range append(all, d) {
					if got := h.node.Info()["problems"]; hasKey(got, "two hosts run") {
						t.Fatalf("%s reports %q", h.name, got)
					}
				}
			}
			_ = d.node.LeaveToReturn()
			d.stop()
			ahead.Store(0)
			time.Sleep(time.Second)
		}
	})
}

// While a host's clock is ahead, its events appear expired. It must still serve them to other members after
// the correction.
func TestEventsSurviveAClockThatWasBrieflyAhead(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		ahead, _ := a.skewClock()
		a.start()
		b.start().join(a)
		c.settle()
		b.crash()
		time.Sleep(30 * time.Second)
		deployer := c.client("deployer", "event:*")
		payload := testPayload(1, 2000)
		if err := deployer.fireLarge(a, "deploy", payload); err != nil {
			t.Fatal(err)
		}
		if err := deployer.fire(a, "deploy", "small"); err != nil {
			t.Fatal(err)
		}
		ahead.Store(int64(2 * time.Hour))
		time.Sleep(time.Minute)
		ahead.Store(0)
		time.Sleep(5 * time.Second)
		b.start()
		time.Sleep(30 * time.Second)
		if got := b.observations.names(); !slices.Contains(got, "deploy:small") || !slices.Contains(got, "deploy:"+string(payload)) {
			t.Errorf("b got %d events, want two", len(got))
		}
	})
}

// A host boots with a clock that is 100 days ahead, so all other certificates appear expired. The other hosts
// have lost their state and do not contact it. It must still find each of them.
func TestHostWhoseClockWasAheadAtItsStartForgetsNobody(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		c.issueFor(a, "a", 300*24*time.Hour)
		a.start()
		b.start().join(a)
		d.start().join(a)
		c.settle()
		for _, h := range []*host{a, b, d} {
			_ = h.node.LeaveToReturn()
			h.stop()
		}
		ahead, _ := a.skewClock()
		ahead.Store(int64(100 * 24 * time.Hour))
		a.start()
		time.Sleep(30 * time.Second)
		ahead.Store(0)
		for _, h := range []*host{b, d} {
			if err := os.Remove(filepath.Join(h.state, members.RecordsFile)); err != nil {
				t.Fatal(err)
			}
			h.start()
		}
		time.Sleep(3 * time.Minute)
		for _, h := range []*host{a, b, d} {
			h.wantStatuses(t, "a alive, b alive, d alive")
		}
	})
}

func TestRestartWithAClockThatWasSetBackIsNoCopy(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		ahead, _ := b.skewClock()
		a.start()
		b.start().join(a)
		time.Sleep(time.Minute)
		b.node.localRecord.Refute(0) // as for a renewal
		time.Sleep(5 * time.Second)
		b.stop()
		ahead.Store(int64(-11 * time.Second))
		b.start()
		time.Sleep(30 * time.Second)
		if got := strings.Join(append(a.problemTexts(), b.problemTexts()...), "; "); strings.Contains(got, "two hosts") {
			t.Errorf("got %q, want no copy", got)
		}
	})
}
