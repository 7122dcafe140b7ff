package secgossip

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/members"
)

// convergeDeadline is the time after a fault within which all hosts use one epoch and list each other as alive.
const convergeDeadline = 10 * time.Second

// primaryEpochs returns the distinct epochs that the hosts encrypt with, as number and fingerprint.
func primaryEpochs(hosts ...*host) (all []string) {
	for _, h := range hosts {
		for _, e := range h.node.Epochs() {
			if e.Primary {
				all = append(all, fmt.Sprint(e.Number, " ", e.Fingerprint))
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// wantConverged checks that all hosts use one epoch and see all members alive. It also checks that an event
// from each host reaches all hosts.
func (c *cluster) wantConverged(hosts ...*host) {
	c.t.Helper()
	if got := primaryEpochs(hosts...); len(got) != 1 {
		c.t.Errorf("the hosts use %q, want one epoch", got)
	}
	client := c.client("memo", "event:*")
	for _, h := range hosts {
		for _, m := range h.node.Members() {
			if !m.Status.IsLive() {
				c.t.Errorf("%s sees %s %s", h.name, m.Name, m.Status)
			}
		}
		if err := client.fire(h, "from-"+h.name, ""); err != nil {
			c.t.Fatal(err)
		}
	}
	c.settle()
	for _, h := range hosts {
		for _, from := range hosts {
			if !slices.Contains(h.observations.names(), "from-"+from.name+":") {
				c.t.Errorf("%s did not get the event of %s", h.name, from.name)
			}
		}
	}
}

// Both keepers choose the same epoch number, and the members receive the two epochs in different orders.
func TestTwoKeepersThatRotateAtOnceEndWithOneEpoch(t *testing.T) {
	skipIfShort(t)
	for seed := range 4 {
		inBubble(t, func(t *testing.T, c *cluster) {
			c.net.SetDelay(time.Millisecond, time.Duration(5+seed)*time.Millisecond)
			a, b, d := c.host("a"), c.host("b", pki.RoleKeeper), c.host("d")
			a.start()
			b.start().join(a)
			d.start().join(a)
			c.settle()
			var both sync.WaitGroup
			for _, keeper := range []*host{a, b} {
				both.Go(func() {
					if _, err := keeper.node.Rotate(t.Context(), func(Progress) {}); err != nil {
						t.Errorf("%s: %v", keeper.name, err)
					}
				})
			}
			both.Wait()
			time.Sleep(10 * time.Second)
			c.wantConverged(a, b, d)
		})
	}
}

// The network splits in two, and a keeper in each part rotates. After the split heals, the cluster must
// converge, whichever part rotated more often.
func TestPartitionsThatRotatedSeparatelyConverge(t *testing.T) {
	skipIfShort(t)
	for _, rotations := range [][2]int{{1, 1}, {1, 3}, {4, 1}} {
		t.Run(fmt.Sprint(rotations), func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				a, b, d, e := c.host("a"), c.host("b", pki.RoleKeeper), c.host("d"), c.host("e")
				a.start()
				for _, h := range []*host{b, d, e} {
					h.start().join(a)
				}
				c.settle()
				c.net.Partition([]netip.Addr{a.addr.Addr(), d.addr.Addr()}, []netip.Addr{b.addr.Addr(), e.addr.Addr()})
				time.Sleep(time.Minute) // until each part has marked the other as failed
				for range rotations[0] {
					c.rotate(a)
				}
				time.Sleep(3 * time.Minute)
				for range rotations[1] {
					c.rotate(b)
				}
				c.net.Heal()
				time.Sleep(2 * members.RejoinInterval)
				c.wantConverged(a, b, d, e)
			})
		})
	}
}

// A partitioned keeper installs an epoch but never activates it. The other nodes use a different epoch with
// the same number. After the partition heals, all nodes must use the same one of the two.
func TestUnusedAndUsedEpochsOfOneNumberConverge(t *testing.T) {
	skipIfShort(t)
	var counted [2]int // how often each of the two epochs won
	for range 5 {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b, d := c.host("a"), c.host("b", pki.RoleKeeper), c.host("d")
			a.start()
			b.start().join(a)
			d.start().join(a)
			c.settle()
			c.net.Partition([]netip.Addr{b.addr.Addr()})
			time.Sleep(time.Minute)
			c.rotate(a)
			if _, err := b.node.rotator.BeginRotation("operator"); err != nil {
				t.Fatal(err)
			}
			before := primaryEpochs(a)
			c.net.Heal()
			time.Sleep(convergeDeadline)
			c.wantConverged(a, b, d)
			if slices.Equal(before, primaryEpochs(a)) {
				counted[0]++
			} else {
				counted[1]++
			}
		})
	}
	t.Logf("the epoch in use stayed %d times, the other took its place %d times", counted[0], counted[1])
}
