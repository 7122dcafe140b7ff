package secgossip

import (
	"strings"
	"testing"
	"time"
)

// absentWebHosts returns the hosts that are down and that a filter for the role web selects.
func (h *host) absentWebHosts() string {
	isWeb := func(_ string, tags map[string]string) bool { return tags["role"] == "web" }
	_, absent, err := h.node.members.Targets(nil, isWeb)
	return strings.Join(must(absent, err)(h.c.t), " ")
}

func TestTagFilterSelectsAnAbsentMemberUnlessItsTagsAreKnown(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		web, untagged := c.host("web").start("role", "web").join(a), c.host("untagged").start().join(a)
		c.settle()
		for _, h := range []*host{web, untagged} {
			must(0, h.node.LeaveToReturn())(t)
			h.stop()
		}
		time.Sleep(40 * time.Second) // until memberlist no longer sends their state
		n := c.host("new").start().join(a)
		for _, when := range []string{"at first", "after a restart"} {
			for h, want := range map[*host]string{a: "web", n: "untagged web"} {
				if got := h.absentWebHosts(); got != want {
					t.Errorf("%s, %s selects %q, want %q", when, h.name, got, want)
				}
				h.stop()
				h.start()
			}
		}
	})
}

func TestNewHostListsAMemberWhoseCertificateExpiredWhileItWasOff(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		time.Sleep(certificateLifetime) // no certificate may be older than the root
		a := c.host("a").start()
		c.age = certificateLifetime - time.Minute
		off := c.host("off").start().join(a)
		c.age = 0
		c.settle()
		off.crash()
		a.stop()
		time.Sleep(24 * time.Hour)
		a.start()
		n := c.host("new").start().join(a)
		if got, want := n.statuses(), "a alive, new alive, off suspect"; got != want {
			t.Errorf("the new host lists %q, want %q", got, want)
		}
	})
}
