package guard

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Threat C02: one or two malicious members that do not answer cannot protect another malicious member.
func TestOwnSuspicionsExcuseOtherMembers(t *testing.T) {
	for claim, test := range map[string]struct {
		missed []pki.Name
		nodes  int
		after  time.Duration
		want   bool
	}{
		"nobody":             {nil, 2, 0, false},
		"the only other":     {[]pki.Name{"b"}, 2, 0, true},
		"one of two":         {[]pki.Name{"b"}, 3, 0, false},
		"two of many":        {[]pki.Name{"b", "d"}, 10, 0, false},
		"one again":          {[]pki.Name{"b", "b", "b"}, 10, 0, false},
		"three of many":      {[]pki.Name{"b", "d", "e"}, 10, 0, true},
		"three, long ago":    {[]pki.Name{"b", "d", "e"}, 10, suspicionLifetime, false},
		"three, a bit ago":   {[]pki.Name{"b", "d", "e"}, 10, suspicionLifetime - time.Second, true},
		"both of the others": {[]pki.Name{"b", "d"}, 3, 0, true},
	} {
		m := make(ownSuspicions)
		for _, name := range test.missed {
			m.addSuspicion(name, testNow)
		}
		if got := m.isOverLimit(test.nodes, testNow.Add(test.after)); got != test.want {
			t.Errorf("%s: blames nobody: %t, want %t", claim, got, test.want)
		}
	}
}

func TestLossyLinkOfTwoMembersCausesNoQuarantine(t *testing.T) {
	others := []pki.Name{"b", "d"}
	for size, want := range map[int]bool{2: false, 3: true} {
		c, got := make(suspicionCounter), false
		for i := range maxFalseSuspicions {
			got = c.addFalseSuspicion("a", others[i%(size-1)], size, false, testNow)
		}
		if got != want {
			t.Errorf("%d members: got a quarantine: %t, want %t", size, got, want)
		}
	}
}
