package secgossip

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Each side of a partition applies one eviction first. So no host may prefer the eviction that it has already applied:
// the sides would stay apart. The price is that an evicted keeper can backdate an eviction through any member.
func TestKeepersThatEvictEachOtherConverge(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, x, y := c.host("a"), c.host("k"), c.host("x"), c.host("y")
		c.issuedBy(c.issuer("a"), a, pki.RoleKeeper)
		c.issuedBy(c.issuer("k"), k, pki.RoleKeeper)
		a.start()
		for _, h := range []*host{k, x, y} {
			h.start().join(a)
		}
		time.Sleep(time.Minute)
		c.net.Partition([]netip.Addr{a.addr.Addr(), x.addr.Addr()}, []netip.Addr{k.addr.Addr(), y.addr.Addr()})
		time.Sleep(time.Minute)
		a.revoke(VerbEvict, "k")
		time.Sleep(time.Minute)
		k.revoke(VerbEvict, "a")
		time.Sleep(time.Minute)
		c.net.Heal()
		time.Sleep(5 * time.Minute)
		for _, h := range []*host{a, k, x, y} {
			if !h.isRevoked(k) || h.isRevoked(a) {
				t.Errorf("at %s: k is evicted: %t, a: %t; want only k", h.name, h.isRevoked(k), h.isRevoked(a))
			}
		}
		if got := primaryEpochs(a, x, y); len(got) != 1 {
			t.Errorf("the members use the epochs %q", got)
		}
	})
}

// Members with different certificates exchange all their records in each sync.
func TestHostThatMissedTwoRootKeysGetsTheSameCertificates(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		w := c.newEndedWorld()
		w.x.stop()
		w.replaceRoot()
		w.replaceRoot()
		w.x.start()
		w.wantWorking("after the return of x")
		sorted := func(h *host) [][]byte {
			return slices.SortedFunc(slices.Values(h.node.config.Trust.Issuers()), bytes.Compare)
		}
		if !slices.EqualFunc(sorted(w.a), sorted(w.x), bytes.Equal) {
			t.Errorf("a has %d certificates, and x has %d or others", len(sorted(w.a)), len(sorted(w.x)))
		}
	})
}
