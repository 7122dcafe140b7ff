package transport

import (
	"crypto/ed25519"
	"net/netip"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/pki"
)

// Threat N08: a has its own address, and shares a second address with d.
func TestRevokedMemberLosesItsReservedSlots(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.node("a"), c.node("b").start(), c.node("d").start()
		a.endpoints = []netip.AddrPort{a.addr, netip.AddrPortFrom(d.addr.Addr(), 7947)}
		b.addPeers(a.start(), d)
		b.config.Trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
			return name == "a"
		})
		b.CutOffRevoked()
		for addr, want := range map[netip.Addr]bool{a.addr.Addr(): false, d.addr.Addr(): true} {
			if got := b.sources.isMemberSource(slots.SourceOf(addr)); got != want {
				t.Errorf("%s has reserved slots: %t, want %t", addr, got, want)
			}
		}
	})
}
