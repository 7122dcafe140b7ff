package secgossip

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

// The clock of d is behind, as after a resume from a snapshot, and is then corrected. An attacker has recorded the
// earlier packets. The node must replace its traffic keys, and the cluster must notice nothing else.
func TestNodeReplacesItsTrafficKeysWhenItsClockJumpsAhead(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(5)
		a, d := all[0], c.host("d")
		var isCorrected atomic.Bool
		d.settings = func(config *Config) {
			config.now = func() time.Time {
				if isCorrected.Load() {
					return skewedNow(0)
				}
				return skewedNow(-time.Minute)
			}
		}
		all = append(all, d.start().join(a))
		operator := c.client("operator", "admin")
		fired := operator.fireTicks(d, nil, 3, time.Second)
		before := d.node.localRecord.Boot()
		time.Sleep(20 * time.Second) // a host that no member has dialled asks for one packet by TCP, to test its port
		carried := make(map[*host]uint64)
		for _, h := range all {
			carried[h] = h.node.transport.Counters()["packets_carried"]
		}

		isCorrected.Store(true)
		fired = operator.fireTicks(d, fired, 5, 300*time.Millisecond)
		fired = operator.fireTicks(a, fired, 5, 300*time.Millisecond)
		time.Sleep(20 * time.Second)

		after := d.node.localRecord.Boot()
		if after == before {
			t.Fatalf("the boot nonce is still %x, want another", before)
		}
		for _, h := range all {
			if got := h.node.roster.Get("d").Record.Boot; got != after {
				t.Errorf("%s has the boot nonce %x of d, want %x", h.name, got, after)
			}
			if got := slices.Sorted(slices.Values(h.observations.names())); !slices.Equal(got, slices.Sorted(slices.Values(fired))) {
				t.Errorf("%s has the events %q, want %q", h.name, got, fired)
			}
			if failures, problems := h.failures(), h.node.ListProblems(); failures != "" || len(problems) > 0 {
				t.Errorf("%s has the failures %q and the problems %v, want none", h.name, failures, problems)
			}
			if got := h.node.transport.Counters()["packets_carried"] - carried[h]; got != 0 {
				t.Errorf("%s has sent %d packets by TCP, want none: UDP must work with the new keys", h.name, got)
			}
		}
	})
}
