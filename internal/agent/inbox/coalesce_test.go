package inbox

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// runMemberCoalescer runs a scenario in virtual time and returns the deliveries in the form "3s member-join a
// b".
func runMemberCoalescer(t *testing.T, story func(add func(kind string, names ...string))) (got []string, c *MemberCoalescer) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		c = NewMemberCoalescer(func(kind string, members []secgossip.Member) {
			var names []string
			for _, m := range members {
				names = append(names, m.Name)
			}
			got = append(got, fmt.Sprintf("%v %s %s", time.Since(begin), kind, strings.Join(names, " ")))
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { c.DeliverBatches(ctx); close(done) }()
		story(func(kind string, names ...string) {
			for _, name := range names {
				c.AddMemberEvent(kind, secgossip.Member{Name: name})
			}
		})
		time.Sleep(time.Minute)
		cancel()
		<-done
	})
	return got, c
}

func wantDelivered(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestMemberEventsAreGroupedByKind(t *testing.T) {
	got, _ := runMemberCoalescer(t, func(add func(string, ...string)) {
		add("member-join", "b", "a", "d")
		add("member-failed", "d") // replaces the pending join
	})
	wantDelivered(t, got, "1s member-failed d", "1s member-join a b")
}

func TestStoppedHostLeavesAgainWhenItVanishes(t *testing.T) {
	var got []secgossip.State
	c := NewMemberCoalescer(func(_ string, members []secgossip.Member) { got = append(got, members[0].State) })
	c.StopBatching()
	want := []secgossip.State{secgossip.StateAway, secgossip.StateVanished}
	for _, state := range want {
		c.AddMemberEvent("member-leave", secgossip.Member{Name: "a", State: state})
	}
	if !slices.Equal(got, want) {
		t.Errorf("the delivered states are %q, want %q", got, want)
	}
}

func TestContinuousMemberEventsAreDeliveredInTime(t *testing.T) {
	got, _ := runMemberCoalescer(t, func(add func(string, ...string)) {
		for i := range 8 {
			add("member-join", fmt.Sprint("n", i))
			time.Sleep(700 * time.Millisecond)
		}
	})
	wantDelivered(t, got, "3s member-join n0 n1 n2 n3 n4", "5.9s member-join n5 n6 n7")
}

func TestRepeatedMemberEventIsDroppedExceptUpdates(t *testing.T) {
	got, c := runMemberCoalescer(t, func(add func(string, ...string)) {
		for _, kind := range []string{"member-join", "member-join", "member-update", "member-update", "member-failed", "member-reap"} {
			add(kind, "a")
			time.Sleep(10 * time.Second)
		}
	})
	wantDelivered(t, got, "1s member-join a", "21s member-update a", "31s member-update a", "41s member-failed a", "51s member-reap a")
	if len(c.lastKinds) != 0 {
		t.Errorf("of a member that was reaped %v is remembered", c.lastKinds)
	}
}

func TestUpdateRightAfterAJoinDoesNotHideIt(t *testing.T) {
	got, _ := runMemberCoalescer(t, func(add func(string, ...string)) {
		add("member-join", "a")
		add("member-update", "a")
		time.Sleep(10 * time.Second)
		add("member-failed", "a") // the member returns immediately with other tags
		add("member-join", "a")
		add("member-update", "a")
	})
	wantDelivered(t, got, "1s member-join a", "11s member-update a")
}

// Every eviction is delivered in addition to Serf's member-failed event.
func TestEvictionIsDeliveredInAdditionToSerfKinds(t *testing.T) {
	got, _ := runMemberCoalescer(t, func(add func(string, ...string)) {
		for range 2 {
			add("member-join", "a")
			time.Sleep(10 * time.Second)
			add("member-evict", "a")
			add("member-failed", "a")
			time.Sleep(10 * time.Second)
		}
	})
	wantDelivered(t, got, "1s member-join a", "11s member-evict a", "11s member-failed a",
		"21s member-join a", "31s member-evict a", "31s member-failed a")
}

// runEventCoalescer runs a scenario in virtual time. It returns the deliveries in the form "1s deploy:2", and
// the superseded events.
func runEventCoalescer(t *testing.T, story func(add func(name string, ltime uint64, payload string), c *EventCoalescer)) (got, leftOut []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		c := NewEventCoalescer(func(e secgossip.Event) {
			got = append(got, fmt.Sprintf("%v %s:%s", time.Since(begin), e.Name, e.Payload))
		}, func(e secgossip.Event) { leftOut = append(leftOut, e.Name+":"+string(e.Payload)) })
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { c.DeliverBatches(ctx); close(done) }()
		story(func(name string, ltime uint64, payload string) {
			c.addUserEvent(secgossip.Event{Name: name, LTime: ltime, Payload: []byte(payload), Coalesce: true})
		}, c)
		time.Sleep(time.Minute)
		cancel()
		<-done
	})
	return got, leftOut
}

func TestReplacedEventsKeepTheirOrder(t *testing.T) {
	var got []string
	record := func(note string) func(secgossip.Event) {
		return func(e secgossip.Event) { got = append(got, fmt.Sprint(e.Name, e.LTime, note)) }
	}
	c := NewEventCoalescer(record(""), record(" replaced"))
	c.addUserEvent(secgossip.Event{Name: "block", LTime: 1})
	c.addUserEvent(secgossip.Event{Name: "block", LTime: 5})
	c.addUserEvent(secgossip.Event{Name: "unblock", LTime: 2})
	c.addUserEvent(secgossip.Event{Name: "block", LTime: 3})
	c.addUserEvent(secgossip.Event{Name: "unblock", LTime: 6})
	c.flush()
	wantDelivered(t, got, "block1 replaced", "block5", "unblock2 replaced", "block3 replaced", "unblock6")
}

func TestOnlyLatestEventOfANameIsDelivered(t *testing.T) {
	got, leftOut := runEventCoalescer(t, func(add func(string, uint64, string), _ *EventCoalescer) {
		add("deploy", 1, "old")
		add("restart", 1, "other")
		add("deploy", 3, "new")
		add("deploy", 2, "late")
		add("deploy", 3, "of the same time")
	})
	wantDelivered(t, got, "1s restart:other", "1s deploy:new", "1s deploy:of the same time")
	wantDelivered(t, leftOut, "deploy:old", "deploy:late")
}

func TestCoalescedEventsThatDoNotStopAreDeliveredInTime(t *testing.T) {
	got, _ := runEventCoalescer(t, func(add func(string, uint64, string), _ *EventCoalescer) {
		for i := range uint64(8) {
			add("deploy", i, fmt.Sprint(i))
			time.Sleep(700 * time.Millisecond)
		}
	})
	wantDelivered(t, got, "3s deploy:4", "5.9s deploy:7")
}

// Threat C10: a client that may fire events with any name cannot grow the batch beyond its limits, and no
// event is lost.
func TestFullBatchOfEventsIsDeliveredAtOnce(t *testing.T) {
	got, leftOut := runEventCoalescer(t, func(add func(string, uint64, string), _ *EventCoalescer) {
		for i := range maxPendingEvents + 1 {
			add(fmt.Sprint("n", i), 1, "")
		}
		add("large", 1, strings.Repeat("x", maxPendingBytes))
	})
	if len(got) != maxPendingEvents+2 || len(leftOut) != 0 {
		t.Fatalf("%d are delivered and %d left out, want %d and none", len(got), len(leftOut), maxPendingEvents+2)
	}
	for _, g := range got {
		if !strings.HasPrefix(g, "0s ") {
			t.Fatalf("got %.40q, want it at once", g)
		}
	}
}

func TestCoalescingNeedsFlagAndEnoughLifetime(t *testing.T) {
	now := time.Now()
	c := NewEventCoalescer(nil, nil)
	for _, row := range []struct {
		coalesce bool
		life     time.Duration
		want     bool
	}{{true, time.Minute, true}, {false, time.Minute, false}, {true, 4 * time.Second, false}, {true, -time.Second, false}} {
		if got := c.canCoalesce(secgossip.Event{Coalesce: row.coalesce, Expires: now.Add(row.life)}, now); got != row.want {
			t.Errorf("coalesce %t, ends in %v: gathered %t, want %t", row.coalesce, row.life, got, row.want)
		}
	}
}

func TestEventFromTheFutureReplacesNoOtherEvent(t *testing.T) {
	for lead, want := range map[time.Duration][]string{
		pki.Tolerance:               {"1s deploy:ahead"},
		pki.Tolerance + time.Second: {"0s deploy:before", "0s deploy:ahead", "1s deploy:after"},
	} {
		got, _ := runEventCoalescer(t, func(add func(string, uint64, string), c *EventCoalescer) {
			add("deploy", 1, "before")
			c.addUserEvent(secgossip.Event{
				Name: "deploy", LTime: 9, Payload: []byte("ahead"), Coalesce: true, Issued: time.Now().Add(lead),
			})
			add("deploy", 2, "after")
		})
		wantDelivered(t, got, want...)
	}
}

func TestPendingEventsAreDeliveredWhenTheAgentStops(t *testing.T) {
	got, _ := runEventCoalescer(t, func(add func(string, uint64, string), c *EventCoalescer) {
		add("deploy", 1, "pending")
		c.StopBatching()
		add("deploy", 2, "after that")
	})
	wantDelivered(t, got, "0s deploy:pending", "0s deploy:after that")
	var members []string
	c := NewMemberCoalescer(func(kind string, all []secgossip.Member) { members = append(members, kind+" "+all[0].Name) })
	c.AddMemberEvent("member-join", secgossip.Member{Name: "a"})
	c.StopBatching()
	c.AddMemberEvent("member-leave", secgossip.Member{Name: "a"})
	wantDelivered(t, members, "member-join a", "member-leave a")
}
