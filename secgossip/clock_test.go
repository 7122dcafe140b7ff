package secgossip

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/members"
)

// skewClock gives a host an adjustable clock offset and its own log, from its next start.
func (h *host) skewClock() (ahead *atomic.Int64, log *logBuffer) {
	ahead, log = new(atomic.Int64), new(logBuffer)
	before := h.settings
	h.settings = func(c *Config) {
		if before != nil {
			before(c)
		}
		c.now = func() time.Time { return skewedNow(time.Duration(ahead.Load())) }
		c.Logger = slog.New(slog.NewTextHandler(log, nil))
	}
	return ahead, log
}

// Threat N16: the clock of a keeper is off by an hour. The keeper stays a member, logs the fault once, and
// starts no epoch. It still follows the epochs of another keeper.
func TestKeeperWithAWrongClockFollowsAndDoesNotAct(t *testing.T) {
	skipIfShort(t)
	for _, off := range []time.Duration{time.Hour, -time.Hour} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b, d := c.host("a"), c.host("b", pki.RoleKeeper), c.host("d")
			for _, h := range []*host{a, b, d} {
				h.setRotateEvery(3 * time.Hour)
			}
			ahead, log := a.skewClock()
			_, logD := d.skewClock()
			time.Sleep(3*time.Hour - 5*time.Minute) // so that the certificates are also valid an hour earlier
			a.start()
			b.start().join(a)
			d.start().join(a)
			c.settle()
			ahead.Store(int64(off))
			time.Sleep(2 * time.Minute)
			if _, err := a.node.Rotate(t.Context(), func(Progress) {}); !errors.Is(err, ErrClock) || !strings.Contains(err.Error(), "1h0m0s") {
				t.Errorf("%v off: a is asked to rotate: %v, want ErrClock with the amount", off, err)
			}
			if got := a.node.ActingKeeper() + b.node.ActingKeeper() + d.node.ActingKeeper(); got != "bbb" {
				t.Errorf("%v off: a, b and d report %q as the acting keeper, want b", off, got)
			}
			if got := d.problemTexts(); len(got) != 1 || !strings.HasPrefix(got[0], "a: the clock of this host is wrong: ") {
				t.Errorf("%v off: d lists %q", off, got)
			}
			if got := a.node.Info()["clock"]["offset"]; got != (-off).String() {
				t.Errorf("info reports offset %s, want %v", got, -off)
			}
			time.Sleep(5 * time.Minute)
			if got := primaryEpochs(a, b, d); len(got) != 1 || !strings.HasPrefix(got[0], "2 ") {
				t.Errorf("%v off: they use %q, want epoch 2", off, got)
			}
			c.rotate(b)
			if got := primaryEpochs(a, b, d); len(got) != 1 || !strings.HasPrefix(got[0], "3 ") {
				t.Errorf("%v off: rotated by hand on b they use %q, want epoch 3", off, got)
			}
			if got := d.statuses(); got != "a alive, b alive, d alive" {
				t.Errorf("%v off: d sees %s", off, got)
			}
			for _, text := range []string{"member-failed a", "member-failed b", "member-failed d"} {
				for _, h := range []*host{a, b, d} {
					if strings.Contains(strings.Join(h.observations.memberEvents(), ","), text) {
						t.Errorf("%v off: %s saw %s", off, h.name, text)
					}
				}
			}
			ahead.Store(0)
			time.Sleep(time.Minute) // until the other nodes have compared clocks again
			if got := a.node.ActingKeeper() + d.node.ActingKeeper(); got != "aa" {
				t.Errorf("when a's clock is right a and d report %q as the acting keeper, want a", got)
			}
			c.rotate(a)
			c.wantConverged(a, b, d)
			for what, want := range map[string]int{`msg="the clock of this host is wrong`: 1, `msg="the clock is right again"`: 1} {
				if got := len(lines(log, what)); got != want {
					t.Errorf("a logs %q %d times, want %d", what, got, want)
				}
			}
			if got := lines(logD, `msg="a host's clock is wrong`); len(got) != 1 || !strings.Contains(got[0], ": a is ") {
				t.Errorf("d logs %q, want one line that names a", got)
			}
		})
	}
}

// A node that starts with a wrong clock has not compared clocks with any member, so members reject it. Both
// sides log the reason. After the correction, the node rejoins by itself.
func TestNodeThatStartsWithAWrongClockIsBackWhenItIsRight(t *testing.T) {
	skipIfShort(t)
	for _, off := range []time.Duration{time.Hour, -time.Hour} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b, d := c.host("a"), c.host("b"), c.host("d")
			time.Sleep(2 * time.Hour)
			ahead, log := d.skewClock()
			_, logB := b.skewClock()
			a.start()
			b.start().join(a)
			d.start().join(a)
			c.settle()
			d.stop()
			c.rotate(a)
			time.Sleep(time.Minute)
			ahead.Store(int64(off))
			d.start()
			time.Sleep(45 * time.Second)
			listed := d.node.ListProblems()
			isAboutClocks := func(p Problem) bool {
				return strings.Contains(p.What, "clocks are out of sync") || strings.Contains(p.What, "their clocks are")
			}
			if !slices.ContainsFunc(listed, isAboutClocks) ||
				slices.ContainsFunc(listed, func(p Problem) bool { return strings.Contains(p.Next, "--role keeper") }) {
				t.Errorf("%v off: d lists %+v, want the clock and no advice to make a keeper", off, listed)
			}
			time.Sleep(135 * time.Second) // the log waits for two minutes, because a paused host also sends old times
			if got := b.statuses(); got != "a alive, b alive, d failed" {
				t.Errorf("%v off: b sees %s", off, got)
			}
			const said = "refused connections with a wrong timestamp; check the clocks"
			if got := lines(log, said); len(got) == 0 || !strings.Contains(got[0], "offset="+(-off).String()) {
				t.Errorf("%v off: d logs %q, want how far others are ahead", off, got)
			}
			if got := lines(logB, said); len(got) == 0 || !strings.Contains(got[0], "offset="+off.String()) {
				t.Errorf("%v off: b logs %q, want how far d is ahead", off, got)
			}
			side := "behind"
			if off < 0 {
				side = "ahead of"
			}
			want := fmt.Sprintf("other hosts cannot reach this host because their clocks are %v %s it", off.Abs(), side)
			if !slices.Contains(d.problemTexts(), want) {
				t.Errorf("%v off: d lists %q, want %q", off, d.problemTexts(), want)
			}
			b.awaitProblems("then", time.Second, "no answer from d")
			ahead.Store(0)
			time.Sleep(members.RejoinInterval + time.Second)
			c.wantConverged(a, b, d)
		})
	}
}

// A host starts with its clock set to another time zone, until the first time sync.
func TestEventRunsOnceThoughTheClockWasAheadAtARestart(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		ahead, _ := b.skewClock()
		a.start()
		b.start().join(a)
		c.settle()
		client := c.client("memo", "event:*")
		if err := client.fire(a, "restart", ""); err != nil {
			t.Fatal(err)
		}
		c.settle()
		b.crash()
		ahead.Store(int64(2 * time.Hour))
		b.start()
		time.Sleep(30 * time.Second)
		ahead.Store(0)
		time.Sleep(time.Minute)
		if err := client.fire(a, "deploy", ""); err != nil {
			t.Fatal(err)
		}
		c.settle()
		if got, want := b.observations.names(), []string{"restart:", "deploy:"}; !slices.Equal(got, want) {
			t.Errorf("b got %q, want %q", got, want)
		}
	})
}

// Repair must supply the events that the host wrongly treated as expired. New events must be accepted
// directly after the correction.
func TestEventsRunOnceTheClockIsNoLongerAhead(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		ahead, _ := b.skewClock()
		a.start()
		b.start().join(a)
		c.settle()
		client := c.client("memo", "event:*")
		fire := func(payload string) {
			if err := client.fire(a, "deploy", payload); err != nil {
				t.Fatal(err)
			}
		}
		ahead.Store(int64(2 * time.Hour))
		time.Sleep(5 * time.Second)
		fire("while the clock is ahead")
		time.Sleep(5 * time.Second)
		ahead.Store(0)
		fire("at once")
		time.Sleep(30 * time.Second)
		if got := b.observations.names(); len(got) != 2 {
			t.Errorf("half a minute after the clock is right b got %q, want both events", got)
		}
	})
}

// A journal that is created while the clock is ahead must not make the host refuse events for hours.
func TestNodeTakesEventsThoughTheClockWasAheadAtItsFirstStart(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a")
		ahead, _ := a.skewClock()
		ahead.Store(int64(2 * time.Hour))
		a.start()
		time.Sleep(30 * time.Second)
		ahead.Store(0)
		time.Sleep(30 * time.Second)
		if err := c.client("memo", "event:*").fire(a, "deploy", "v1"); err != nil {
			t.Errorf("half a minute after the clock is right: %v", err)
		}
	})
}

// With only two clocks, neither node can know which is right. No keeper rotates automatically, and both log a
// warning. An operator can still rotate.
func TestNoKeeperActsByItselfWhileTwoClocksDiffer(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b", pki.RoleKeeper)
		var logs []*logBuffer
		a.setRotateEvery(3 * time.Hour)
		b.setRotateEvery(3 * time.Hour)
		_, log := a.skewClock()
		logs = append(logs, log)
		ahead, log := b.skewClock()
		logs = append(logs, log)
		time.Sleep(3*time.Hour - 5*time.Minute)
		a.start()
		b.start().join(a)
		c.settle()
		ahead.Store(int64(-time.Hour))
		time.Sleep(10 * time.Minute)
		if got := a.epochs() + " " + b.epochs(); got != "1* 1*" {
			t.Errorf("five minutes after epoch 1 had its time a and b hold %s, want 1* 1*", got)
		}
		for i, log := range logs {
			if got := lines(log, "clocks are out of sync"); len(got) != 1 {
				t.Errorf("node %d reports %q, want once that clocks differ", i, got)
			}
		}
		if got := a.node.Info()["clock"]["right"]; got != "unknown" {
			t.Errorf("info reports that the clock is right: %s, want unknown", got)
		}
		if _, err := a.node.Rotate(t.Context(), func(Progress) {}); err != nil {
			t.Errorf("an operator rotates: %v", err)
		}
	})
}

// The figures for /metrics must reflect a rotation and a failed member.
func TestFiguresFollowTheCluster(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, d := c.startThree()
		time.Sleep(time.Minute)
		if f := a.node.Figures(); f.Members[StatusAlive] != 3 || f.Epoch != 1 || f.Rotations != 0 || f.Keepers != 1 || f.Behind != 0 || f.Sealed == 0 {
			t.Errorf("of three nodes: %+v", f)
		}
		d.crash()
		time.Sleep(time.Minute)
		c.rotate(a)
		if f := a.node.Figures(); f.Members[StatusAlive] != 2 || f.Members[StatusFailed] != 1 || f.Epoch != 2 || f.Rotations != 1 || f.Behind != 0 {
			t.Errorf("when one is gone and an epoch was replaced: %+v", f)
		}
	})
}

// skewedNow returns the result of time.Now on a host whose clock is ahead. The result has a correct monotonic
// reading, as on a real host. It is built with unsafe, because time.Now has no monotonic reading in a bubble,
// and package time cannot add one.
func skewedNow(ahead time.Duration) time.Time {
	const (
		hasMonotonic = 1 << 63 // see the fields of time.Time
		secondsShift = 30
	)
	now := time.Now()
	wrong := now.Add(ahead)
	fields := (*struct {
		wall uint64
		ext  int64
	})(unsafe.Pointer(&wrong))
	since1885 := wrong.Unix() - time.Date(1885, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
	fields.wall, fields.ext = hasMonotonic|uint64(since1885)<<secondsShift|uint64(wrong.Nanosecond()), now.UnixNano()
	return wrong
}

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

// The clock of d is behind, as after a resume from a snapshot, and is then corrected. An attacker has recorded the
// earlier packets. The node must replace its traffic keys, and the cluster must notice nothing else.
func TestNodeReplacesItsTrafficKeysWhenItsClockJumpsAhead(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(5)
		a, d := all[0], c.host("d")
		var isCorrected atomic.Bool
		d.settings = func(config *Config) {
			config.now = func() time.Time {
				if isCorrected.Load() {
					return skewedNow(0)
				}
				return skewedNow(-time.Minute)
			}
		}
		all = append(all, d.start().join(a))
		operator := c.client("operator", "admin")
		fired := operator.fireTicks(d, nil, 3, time.Second)
		before := d.node.localRecord.Boot()
		time.Sleep(20 * time.Second) // a host that no member has dialled asks for one packet by TCP, to test its port
		carried := make(map[*host]uint64)
		for _, h := range all {
			carried[h] = h.node.transport.Counters()["packets_carried"]
		}

		isCorrected.Store(true)
		fired = operator.fireTicks(d, fired, 5, 300*time.Millisecond)
		fired = operator.fireTicks(a, fired, 5, 300*time.Millisecond)
		time.Sleep(20 * time.Second)

		after := d.node.localRecord.Boot()
		if after == before {
			t.Fatalf("the boot nonce is still %x, want another", before)
		}
		for _, h := range all {
			if got := h.node.roster.Get("d").Record.Boot; got != after {
				t.Errorf("%s has the boot nonce %x of d, want %x", h.name, got, after)
			}
			if got := slices.Sorted(slices.Values(h.observations.names())); !slices.Equal(got, slices.Sorted(slices.Values(fired))) {
				t.Errorf("%s has the events %q, want %q", h.name, got, fired)
			}
			if failures, problems := h.failures(), h.node.ListProblems(); failures != "" || len(problems) > 0 {
				t.Errorf("%s has the failures %q and the problems %v, want none", h.name, failures, problems)
			}
			if got := h.node.transport.Counters()["packets_carried"] - carried[h]; got != 0 {
				t.Errorf("%s has sent %d packets by TCP, want none: UDP must work with the new keys", h.name, got)
			}
		}
	})
}
