package secgossip

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// During a partition, a keeper is evicted on one side, and rotates on the other side at least as often. After
// the partition heals, all nodes must discard its epochs and converge on one epoch.
func TestFollowersOfAnEvictedKeeperConvergeAfterAPartition(t *testing.T) {
	skipIfShort(t)
	for _, rotations := range []int{1, 2, 3} {
		t.Run(fmt.Sprint(rotations), func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				a, d, e, x := c.host("a"), c.host("d"), c.host("e"), c.host("x", pki.RoleKeeper)
				a.start()
				for _, h := range []*host{d, e, x} {
					h.start().join(a)
				}
				time.Sleep(time.Minute)
				c.net.Partition([]netip.Addr{a.addr.Addr(), d.addr.Addr()}, []netip.Addr{e.addr.Addr(), x.addr.Addr()})
				time.Sleep(time.Minute)
				for range rotations {
					c.rotate(x)
				}
				a.revoke(VerbEvict, "x")
				time.Sleep(time.Minute)
				c.net.Heal()
				time.Sleep(2 * time.Minute)
				for _, h := range []*host{a, d, e} {
					if got, want := h.statuses(), "a alive, d alive, e alive, x evicted"; got != want {
						t.Errorf("%s sees %q, want %q", h.name, got, want)
					}
				}
				if a.node.ledger.InstallStatement(mustPrimary(a)).RevocationsDigest != a.revocationSum() {
					t.Error("the epoch in use does not cover the revocation")
				}
				if got := primaryEpochs(a, d, e); len(got) != 1 {
					t.Errorf("they use %q, want one epoch: a %s, d %s, e %s", got, a.epochs(), d.epochs(), e.epochs())
				}
			})
		})
	}
}
