package members

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestStatusFollowsMemberlistRecordsAndRevocations(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		for _, step := range []struct {
			name   string
			change func()
			want   string
			told   string
		}{
			{"nothing", func() {}, "a alive, b alive, d alive", ""},
			{"d is suspected", func() { l.states.recordClaims([]guard.Message{{Kind: guard.Suspect, Node: "d", Incarnation: 1}}) }, "a alive, b alive, d suspect", ""},
			{"d says that it is there", func() { l.states.recordClaims([]guard.Message{{Kind: guard.Alive, Node: "d", Incarnation: 2}}) }, "a alive, b alive, d alive", ""},
			{"d fails", func() { l.notifyLeave("d") }, "a alive, b alive, d failed", "member-failed d"},
			{"b signs that it goes", func() { l.record("b", 2, true) }, "a alive, b leaving, d failed", ""},
			{"b goes", func() { l.notifyLeave("b") }, "a alive, b left, d failed", "member-leave b"},
			{"d is back", func() { l.notifyJoin("d") }, "a alive, b left, d alive", "member-join d"},
			{"d is evicted", func() { l.world.revoke("d", true); l.ReportEvictions(); l.ReportEvictions() }, "a alive, b left, d evicted", "member-evict d, member-failed d"},
			{"it has another identity", func() { l.world.revoke("d", false); l.record("d", 2, false) }, "a alive, b left, d alive", "member-join d"},
			{"that is evicted too", func() { l.world.revoke("d", true); l.ReportEvictions() }, "a alive, b left, d evicted", "member-evict d, member-failed d"},
			{"and does not answer", func() { l.notifyLeave("d") }, "a alive, b left, d evicted", ""},
		} {
			step.change()
			if got := l.statuses(); got != step.want {
				t.Errorf("%s: got %q, want %q", step.name, got, step.want)
			}
			if got := l.takeObserved(); got != step.told {
				t.Errorf("%s: the observer received %q, want %q", step.name, got, step.told)
			}
		}
	})
}

func TestSummaryOmitsMembersThatAreNotLive(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		l.notifyLeave("b")
		time.Sleep(time.Minute)
		l.notifyJoin("b")
		joined := time.Now()
		time.Sleep(time.Minute)
		l.notifyLeave("d")
		if count, lastJoin := l.SummarizeLive(); count != 2 || !lastJoin.Equal(joined) {
			t.Errorf("got %d members and the join %v, want 2 and %v", count, lastJoin, joined)
		}
	})
}

// An evicted member stops answering at once. So memberlist may report its failure while the eviction is being
// reported.
func TestMemberThatFailsWhileItIsEvictedFailsOnce(t *testing.T) {
	for _, first := range []string{"eviction", "failure", "both"} {
		inLab(t, func(t *testing.T, l lab) {
			l.world.revoke("d", true)
			switch first {
			case "eviction":
				l.world.beforeNextChange = func() { l.notifyLeave("d") }
				l.ReportEvictions()
			case "failure":
				l.notifyLeave("d")
				l.ReportEvictions()
			case "both":
				var both sync.WaitGroup
				both.Go(func() { l.notifyLeave("d") })
				both.Go(l.ReportEvictions)
				both.Wait()
			}
			got := strings.Split(l.takeObserved(), ", ")
			slices.Sort(got)
			if want := []string{"member-evict d", "member-failed d"}; !slices.Equal(got, want) {
				t.Errorf("%s first: the observer received %q, want %q", first, got, want)
			}
		})
	}
}

// Without the ack, a member that was slow once would get no TCP ping when its UDP is blocked.
func TestTimelyAckReachesTheTransport(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		l.NotifyPingComplete(&memberlist.Node{Name: "b"}, time.Millisecond, l.AckPayload())
		if !slices.Equal(l.world.acks, []pki.Name{"b"}) {
			t.Errorf("the transport got acks of %q, want b", l.world.acks)
		}
	})
}

func TestMemberPathMatchesTheTransport(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		for _, test := range []struct {
			seen transport.PeerStatus
			want Path
		}{
			{transport.PeerStatus{}, PathUDP},
			{transport.PeerStatus{Route: wire.RouteTCP}, PathStream},
			{transport.PeerStatus{Route: wire.RouteNone}, ""},
		} {
			l.world.paths = test.seen
			if m, _ := l.Get("b"); m.Path != test.want {
				t.Errorf("%+v: got %q, want %q", test.seen, m.Path, test.want)
			}
		}
		l.world.paths = transport.PeerStatus{}
		l.notifyLeave("b")
		for _, name := range []string{"a", "b"} { // this node, and a failed member
			if m, ok := l.Get(name); !ok || m.Path != "" {
				t.Errorf("there is a path to %s: %q", name, m.Path)
			}
		}
	})
}

func TestFlappingMemberIsFlagged(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		for i := range maxFlaps {
			if m, _ := l.Get("d"); m.Flapping {
				t.Errorf("after %d flaps it is named", i)
			}
			l.notifyLeave("d")
			time.Sleep(flapWindow - time.Second)
			l.notifyJoin("d")
		}
		if m, _ := l.Get("d"); !m.Flapping {
			t.Errorf("d is %+v, want it to flap", m)
		}
		l.notifyLeave("d")
		time.Sleep(flapWindow)
		l.notifyJoin("d") // too late to count as a flap
		if got := l.Counters()["flaps"]; got != maxFlaps {
			t.Errorf("got %d flaps, want %d", got, maxFlaps)
		}
		time.Sleep(flapPeriod)
		if m, _ := l.Get("d"); m.Flapping {
			t.Error("an hour later it is still named")
		}
	})
}

// Peers and RandomPeers must omit failed members, evicted members and this node.
func TestOnlyLiveMembersAreChosen(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		l.record("e", 1, false)
		l.notifyJoin("e")
		l.notifyLeave("b")
		l.world.revoke("e", true)
		if got := l.Peers(); len(got) != 1 || got[0].Name != "d" {
			t.Errorf("got %d, want d alone", len(got))
		}
		for range 20 {
			if got := l.RandomPeers(3); len(got) != 1 || got[0].Name != "d" {
				t.Fatalf("got %d at random, want d alone", len(got))
			}
		}
		if got := l.Count(); got != 3 { // memberlist still counts e as alive
			t.Errorf("%d are alive, want 3", got)
		}
	})
}

// The cached result of Peers must follow failures, rejoins, new records and evictions.
func TestPeersFollowMembershipChanges(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		want := func(when string, want ...string) {
			t.Helper()
			var got []string
			for _, p := range l.Peers() {
				got = append(got, fmt.Sprint(p.Name, p.Record.Sequence))
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", when, got, want)
			}
		}
		want("at first", "b1", "d1")
		l.notifyLeave("b")
		want("b has failed", "d1")
		l.record("d", 2, false)
		want("d has a new record", "d2")
		l.notifyJoin("b")
		want("b is back", "b1", "d2")
		l.world.revoke("d", true)
		l.ReportEvictions()
		want("d was evicted", "b1")
		l.world.revoke("d", false)
		l.ReportEvictions()
		want("and is let in again", "b1", "d2")
	})
}

// A sample has no duplicates, and each member is equally likely.
func TestRandomMembersAreChosenUniformly(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		for _, name := range []pki.Name{"e", "f"} {
			l.record(name, 1, false)
			l.notifyJoin(string(name))
		}
		const rounds = 6000
		first, chosen := make(map[pki.Name]int), make(map[pki.Name]int)
		for range rounds {
			two := l.RandomPeers(2)
			if len(two) != 2 || two[0] == two[1] {
				t.Fatalf("got %v, want two", two)
			}
			first[two[0].Name]++
			chosen[two[0].Name]++
			chosen[two[1].Name]++
		}
		for _, name := range []pki.Name{"b", "d", "e", "f"} {
			if f, c := float64(first[name])/rounds, float64(chosen[name])/rounds; f < 0.2 || f > 0.3 || c < 0.45 || c > 0.55 {
				t.Errorf("%s comes first in %.2f and at all in %.2f of the rounds, want 0.25 and 0.5", name, f, c)
			}
		}
		if got := len(l.RandomPeers(100)); got != 4 {
			t.Errorf("got %d of four", got)
		}
	})
}

// A client that fires an event must learn that a failed member does not get it. A member that left for good
// is not reported.
func TestFailedMemberIsAnAbsentTarget(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		l.notifyLeave("d")
		everybody := func(string, map[string]string) bool { return true }
		but := func(name string) func(string, map[string]string) bool {
			return func(node string, _ map[string]string) bool { return node != name }
		}
		for what, test := range map[string]struct {
			named      []string
			isFor      func(string, map[string]string) bool
			wantAbsent string
		}{
			"all":                {nil, everybody, "[d]"},
			"all, d by its name": {[]string{"d"}, everybody, "[d]"},
			"not d":              {nil, but("d"), "[]"},
		} {
			live, absent, err := l.Targets(test.named, test.isFor)
			if err != nil || slices.Contains(live, "d") || fmt.Sprint(absent) != test.wantAbsent {
				t.Errorf("%s: got %q and absent %q, %v; want %s", what, live, absent, err, test.wantAbsent)
			}
		}
		l.record("d", 2, true)
		synctest.Wait()
		if _, absent, err := l.Targets(nil, everybody); err != nil || fmt.Sprint(absent) != "[d]" {
			t.Errorf("a member whose agent was stopped: got absent %q, %v, want d", absent, err)
		}
		l.receiveRemovals("b", [][]byte{l.removal(1, "d", 2, false)})
		synctest.Wait()
		if _, absent, err := l.Targets(nil, everybody); err != nil || len(absent) != 0 {
			t.Errorf("a member that left for good: got absent %q, %v, want none", absent, err)
		}
	})
}

// Slow tag filters must not occupy a CPU for a time that grows with the cluster.
func TestTargetSelectionTimesOut(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		slow := func(d time.Duration) func(string, map[string]string) bool {
			return func(string, map[string]string) bool { time.Sleep(d); return true }
		}
		if live, absent, err := l.Targets([]string{"x"}, slow(targetsTimeout/4)); err != nil || len(live) != 3 || len(absent) != 1 {
			t.Errorf("in time: %q, not alive %q, %v", live, absent, err)
		}
		if _, _, err := l.Targets(nil, slow(targetsTimeout)); !errors.Is(err, ErrChoosing) {
			t.Errorf("too slow: %v, want %v", err, ErrChoosing)
		}
	})
}

// A new record does not restore a revoked member. Only a new identity does.
func TestEvictedMemberStaysSoWithAnotherRecord(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		l.world.revoke("d", true)
		l.ReportEvictions()
		l.takeObserved()
		l.record("d", 2, false)
		if got := l.takeObserved(); got != "" || l.states.copyState("d").isEvicted != true {
			t.Errorf("the observer received %q, and that d was evicted is known: %t", got, l.states.copyState("d").isEvicted)
		}
		l.world.revoke("d", false)
		l.record("d", 3, false)
		if got, want := l.takeObserved(), "member-join d"; got != want {
			t.Errorf("with a new identity: the observer received %q, want %q", got, want)
		}
	})
}

// A host that is away keeps its name, even at a member that knows only its record.
func TestNameIsFreeWhenItsNodeIsGoneForGood(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		l.notifyLeave("b")
		l.record("d", 2, true)
		l.notifyLeave("d")
		l.record("met by others", 1, false)
		l.record("left before", 1, true)
		l.record("revoked", 1, false)
		l.world.revoke("revoked", true)
		for name, want := range map[string]Status{"a": StatusAlive, "b": StatusFailed, "d": StatusLeft, "met by others": StatusFailed, "left before": "", "revoked": "", "nobody": ""} {
			if holder, taken := l.Holder(name); holder.Status != want || taken != (want != "") {
				t.Errorf("%s: got %q, taken: %t; want %q", name, holder.Status, taken, want)
			}
		}
		l.receiveRemovals("b", [][]byte{l.removal(1, "b", 1, false)})
		synctest.Wait()
		if holder, taken := l.Holder("b"); taken {
			t.Errorf("b was removed, and counts as %s", holder.Status)
		}
	})
}
