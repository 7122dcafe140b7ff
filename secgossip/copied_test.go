package secgossip

import (
	"net/netip"
	"testing"
	"time"
)

// After the copy of a host stops, UDP to the original must work again with the next epoch, without a restart.
func TestOriginalIsReachedByUDPAgainWithoutItsCopy(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(3)
		copied, original := c.host("z"), all[2]
		copied.identity, copied.issuedIdentity = original.identity, original.issuedIdentity
		copied.start().join(all[0])
		time.Sleep(time.Minute)
		copied.crash()
		begin := time.Now()
		const limit = DefaultRotateEvery + time.Minute
		for all[0].path("n2") != PathUDP || original.path("n0") != PathUDP || len(original.problemTexts()) > 0 {
			if time.Since(begin) > limit {
				t.Fatalf("after %v: by %q there and %q back, and %q", limit, all[0].path("n2"), original.path("n0"), original.problemTexts())
			}
			time.Sleep(time.Minute)
		}
	})
}

func (h *host) path(name string) Path {
	m, _ := h.node.Member(name)
	return m.Path
}

func TestCopyWithTheAddressOfItsOriginalIsReported(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, original := c.startThree()
		copied := c.host("z")
		copied.identity, copied.issuedIdentity = original.identity, original.issuedIdentity
		copied.settings = func(config *Config) { config.Advertise = []netip.AddrPort{original.addr} }
		copied.start().join(a)
		time.Sleep(time.Minute)
		if got, want := a.node.Info()["problems"], "two hosts run as node d"; !hasKey(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
