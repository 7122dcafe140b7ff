package secgossip

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// signedOnly makes a host ignore unsigned reports about members.
func (h *host) signedOnly() {
	h.settings = func(config *Config) { config.SignedReportsOnly = true }
}

// Threats C01 and C02: members of older releases sign no reports, so they can forge reports about each other.
// SignedReportsOnly prevents that.
func TestUnsignedReportsCountUntilASettingEndsIt(t *testing.T) {
	skipIfShort(t)
	for _, signedOnly := range []bool{false, true} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, old, liar := c.host("a"), c.host("b"), c.host("d")
			if signedOnly {
				a.signedOnly()
			}
			old.setVersion(1)
			liar.setVersion(1)
			for _, h := range []*host{a.start(), old.start(), liar.start()} {
				if h != a {
					h.join(a)
				}
			}
			c.settle()
			liar.sendRawGossip(a, aliveMessage(a.peer(old), 50, "1"))
			c.settle()
			if got := slices.Contains(a.observations.memberEvents(), "member-update b"); got == signedOnly {
				t.Errorf("signed reports only: %t. The tags of b were changed by another: %t", signedOnly, got)
			}
			// The liar runs real code, which correctly reports b as dead. Quarantine it, so that a ignores
			// that report.
			a.node.members.QuarantineMember(a.peer(liar), errors.New("a test"))
			old.crash()
			for range 600 {
				liar.sendAsMemberlist(a, compoundMessage(50, ackMessage))
				time.Sleep(50 * time.Millisecond)
			}
			if got := a.failures() == "member-failed b"; got != signedOnly {
				t.Errorf("signed reports only: %t. The death of b was noticed: %t, though another answers for it", signedOnly, got)
			}
		})
	}
}
