package secgossip

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

// fireInOrder fires an event with the Lamport time that the command event uses.
func (c *client) fireInOrder(at *host, name, payload string) {
	c.c.t.Helper()
	raw, _ := c.signEvent(name, func(r *rpcauth.EventRequest) {
		r.Payload, r.LTime = []byte(payload), rpcauth.LamportTime(time.Now(), at.node.EventTime())
	})
	must(at.node.Fire(raw, c.publicKey()))(c.c.t)
}

func TestReturningHostRunsMissedEventsInTheOrderOfFiring(t *testing.T) {
	skipIfShort(t)
	for name, absence := range map[string]struct {
		pause         time.Duration // between two events
		leave, rejoin func(*cluster, *host)
	}{
		"crash":         {10 * time.Second, func(_ *cluster, h *host) { h.crash() }, func(_ *cluster, h *host) { h.start() }},
		"quick restart": {200 * time.Millisecond, func(_ *cluster, h *host) { h.crash() }, func(_ *cluster, h *host) { h.start() }},
		"partition":     {10 * time.Second, (*cluster).isolate, func(c *cluster, _ *host) { c.net.Heal() }},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				a, b, d := c.startThree()
				alice := c.client("alice", "event:*")
				time.Sleep(15 * time.Second)
				absence.leave(c, b)
				var want []string
				for i, at := range []*host{a, d, a, d} {
					alice.fireInOrder(at, "deploy", fmt.Sprint(i))
					want = append(want, fmt.Sprint("deploy:", i))
					time.Sleep(absence.pause)
				}
				absence.rejoin(c, b)
				time.Sleep(time.Minute)
				if got := b.observations.names(); !slices.Equal(got, want) {
					t.Errorf("the host ran %q, want %q", got, want)
				}
			})
		})
	}
}

func TestNewHostListsMembersThatAreDown(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, crashed, stopped := c.startThree()
		gone := c.host("gone").start().join(a)
		c.settle()
		crashed.crash()
		must(0, stopped.node.LeaveToReturn())(t)
		stopped.stop()
		must(0, gone.node.Leave())(t)
		gone.stop()
		time.Sleep(2 * time.Minute)

		n := c.host("new").start().join(a)
		if got, want := n.statuses(), "a alive, b suspect, d left, gone left, new alive"; got != want {
			t.Errorf("after its join the new host lists %q, want %q", got, want)
		}
		for _, when := range []string{"later", "after a restart"} {
			time.Sleep(2 * time.Minute)
			_, absent, err := n.node.members.Targets(nil, func(string, map[string]string) bool { return true })
			if got := strings.Join(absent, " "); got != "b d" || err != nil {
				t.Errorf("%s an event misses %q (%v), want b and d", when, got, err)
			}
			n.crash()
			n.start()
		}
		if got := n.observations.memberEvents(); slices.Contains(got, "member-failed gone") {
			t.Errorf("the new host reported %q, want no failure of the host that left", got)
		}
	})
}

func TestEventForNamedHostsEndsTheWarningOnlyWithTheMissedPayload(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		alice := c.client("alice", "event:*")
		time.Sleep(15 * time.Second)
		b.crash()
		must(0, alice.fire(a, "deploy", "v1.2.5"))(t)
		time.Sleep(6 * time.Minute)
		b.start()
		time.Sleep(time.Minute)
		b.stop()
		b.start()
		time.Sleep(15 * time.Second)
		must(0, alice.fire(a, "deploy", "v1.0.0", "b"))(t)
		time.Sleep(15 * time.Second)
		b.wantMissed("after another release", "1 event expired")
		must(0, alice.fire(a, "deploy", "v1.2.5", "b"))(t)
		time.Sleep(15 * time.Second)
		b.wantMissed("after the missed release", "")
	})
}

// If a join fails midway, the host reaches the cluster through the records that it has received.
func TestAnyPushPullAddsMembersThatAreDown(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, stopped := c.startThree()
		stopped.leaveToReturn()
		c.settle()
		n := c.host("new").start()
		must(0, n.node.detector.PushPull(a.addr.String()))(t)
		if got, want := n.statuses(), "a alive, b alive, d left, new alive"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
