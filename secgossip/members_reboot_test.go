package secgossip

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

// After a reboot of all hosts, a host has saved its members as stopped, although they are running again.

// stopToReturn stops a host as a reboot does.
func (h *host) stopToReturn() {
	if err := h.node.LeaveToReturn(); err != nil {
		h.c.t.Error(err)
	}
	h.stop()
}

// stopInTurn stops hosts one by one, so that each host saves the earlier hosts as stopped.
func (c *cluster) stopInTurn(hosts ...*host) {
	for _, h := range hosts {
		h.stopToReturn()
		c.settle()
	}
}

// startLate starts a host that no other host can reach for three seconds.
func (h *host) startLate() {
	h.c.isolate(h)
	h.start()
	time.AfterFunc(3*time.Second, h.c.net.Heal)
}

func TestHostThatStoppedLastWaitsForItsMembers(t *testing.T) {
	calls := map[string]func(c *cluster, keeper *host) error{
		"rotation": func(c *cluster, keeper *host) error {
			if result := c.rotate(keeper); result.Using != 3 {
				return fmt.Errorf("%d hosts use the new key, want 3", result.Using)
			}
			return nil
		},
		"receipts": func(c *cluster, keeper *host) error {
			alice := c.client("alice", "event:*")
			raw := alice.sign("job", "")
			must(keeper.node.Fire(raw, alice.publicKey()))(c.t)
			ignore := func(string) error { return nil }
			return errorIfMissing(keeper.node.Follow(c.t.Context(), raw, alice.publicKey(), nil, ignore))
		},
		"query": func(c *cluster, keeper *host) error {
			waitLonger := func(req *rpcauth.QueryRequest) { req.Timeout = 9 * time.Second }
			return errorIfMissing(c.client("alice", "query:*").ask(keeper, "_ping", waitLonger).missingNodes, nil)
		},
	}
	starts := map[string]func(c *cluster, keeper, near, late *host){
		"alone": func(_ *cluster, keeper, near, late *host) {
			near.start()
			late.start()
			keeper.startLate()
		},
		"with one member": func(c *cluster, keeper, near, late *host) {
			near.start()
			keeper.start()
			late.startLate()
			time.Sleep(time.Second)
		},
	}
	for callName, call := range calls {
		for startName, start := range starts {
			t.Run(callName+"/"+startName, func(t *testing.T) {
				inBubble(t, func(t *testing.T, c *cluster) {
					a, b, d := c.startThree()
					c.stopInTurn(d, b, a)
					start(c, a, b, d)
					if err := call(c, a); err != nil {
						t.Error(err)
					}
				})
			})
		}
	}
}

func TestKeeperThatHasMetOnlyAnOrdinaryHostWaitsForTheOtherKeeper(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, d := c.startWithSecondKeeper()
		alice := c.client("alice", "event:*")
		alice.setValue(a, "deploy", "v1")
		c.stopInTurn(k, d, a)
		k.start()
		alice.setValue(k, "deploy", "v2")
		k.stop()
		d.start()
		a.start()
		k.startLate()
		time.Sleep(time.Second)
		alice.setValue(d, "other", "v1") // a accepts this value before it has met k
		for _, h := range []*host{a, d} {
			for !h.node.HasCurrentValues() { // at most for values.StartWait
				time.Sleep(time.Millisecond)
			}
			c.wantValues("as soon as the values are current", "deploy=v2 other=v1", h)
		}
	})
}

func TestHostThatStopsWithAllOthersIsNoFailureAfterTheirRestart(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		c.net.SetDelay(10*time.Millisecond, 15*time.Millisecond)
		var stops sync.WaitGroup
		for _, h := range []*host{a, b, d} {
			stops.Go(h.stopToReturn)
		}
		stops.Wait()
		a.start()
		b.start()
		time.Sleep(2 * time.Minute)
		if m, _ := a.node.Member(d.name); m.Status != StatusLeft || m.State != StateAway {
			t.Errorf("got the status %s (%s) for the host that stays off, want left (away)", m.Status, m.State)
		}
	})
}
