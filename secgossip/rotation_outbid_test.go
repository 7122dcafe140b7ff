package secgossip

import (
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
)

func (c *cluster) separate(alone *host, others ...*host) {
	var rest []netip.Addr
	for _, h := range others {
		rest = append(rest, h.addr.Addr())
	}
	c.net.Partition([]netip.Addr{alone.addr.Addr()}, rest)
}

// restoreKeeperLate restores the only keeper two days after its loss. It runs for 15 s before it meets a member.
func (c *cluster) restoreKeeperLate() (a, b, d *host) {
	a, b, d = c.startThree()
	backup := must(os.ReadFile(a.keyring))(c.t)
	for range 5 {
		c.rotate(a)
	}
	for _, h := range []*host{a, b, d} {
		h.stop() // b and d stop only to save processor time
	}
	time.Sleep(48 * time.Hour)
	if err := os.WriteFile(a.keyring, backup, 0o600); err != nil {
		c.t.Fatal(err)
	}
	a.start()
	time.Sleep(15 * time.Second)
	b.start().join(a)
	d.start().join(a)
	time.Sleep(3 * time.Minute)
	return a, b, d
}

func TestRestoredKeeperAndItsMembersComeToOneEpoch(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.restoreKeeperLate()
		if got := primaryEpochs(a, b, d); len(got) != 1 {
			t.Errorf("the hosts use %q, want one epoch; a lists %q", got, a.problemTexts())
		}
		if got, reason := b.epochs(), b.primaryReason(); got != "8*" || reason != "outbid" {
			t.Errorf("b holds %q with the reason %q, want only epoch 8 as an outbid", got, reason)
		}
		before := b.fingerprint()
		if result := c.rotate(a); len(result.Missing) == 0 && b.fingerprint() == before {
			t.Errorf("the rotation reports %+v, but b still holds %s", result, b.epochs())
		}
	})
}

// The second keeper was off for a while. Then all hosts are off for two days, and the first keeper stays off.
func TestSecondKeeperThatBootsFirstComesToOneEpoch(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, d := c.startWithSecondKeeper()
		k.stop()
		for range 5 {
			c.rotate(a)
		}
		a.stop()
		d.stop()
		time.Sleep(48 * time.Hour)
		k.start()
		time.Sleep(15 * time.Second)
		d.start()
		time.Sleep(3 * time.Minute)
		if got := primaryEpochs(k, d); len(got) != 1 {
			t.Errorf("the hosts use %q, want one epoch", got)
		}
	})
}

// The second keeper is off while the other clocks are two days ahead. They are corrected, and the first keeper is lost.
func TestKeeperThatMissedAMisdatedEpochComesToOneEpoch(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, d := c.startWithSecondKeeper()
		clockA, _ := a.skewClock()
		clockD, _ := d.skewClock()
		for _, h := range []*host{k, a, d} {
			h.stop()
		}
		a.start()
		d.start().join(a)
		c.settle()
		clockA.Store(int64(48 * time.Hour))
		clockD.Store(int64(48 * time.Hour))
		time.Sleep(time.Minute)
		c.rotate(a)
		a.crash()
		clockD.Store(0)
		time.Sleep(time.Minute)
		k.start().join(d)
		time.Sleep(3 * time.Minute)
		if result := c.rotate(k); len(primaryEpochs(k, d)) != 1 {
			t.Errorf("the rotation reports %+v; k holds %s and d holds %s", result, k.epochs(), d.epochs())
		}
	})
}

func (c *cluster) startWithSecondKeeper() (a, k, d *host) {
	a, k, d = c.host("a"), c.host("k", pki.RoleKeeper), c.host("d")
	a.start()
	k.start().join(a)
	d.start().join(a)
	c.settle()
	return a, k, d
}

// A faulty keeper announces a number that is 2^20 higher, and is evicted.
func TestRotationWorksAfterAVeryHighNumber(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, d := c.startWithSecondKeeper()
		learn(a, c.announce(k, 1+1<<20, time.Now()).install)
		k.crash()
		a.revoke(VerbEvict, "k")
		for _, h := range []*host{a, d} {
			h.stop()
			h.start()
		}
		time.Sleep(time.Minute)
		if result := c.rotate(a); len(primaryEpochs(a, d)) != 1 {
			t.Errorf("after restarts, a holds %s and d holds %s; missing: %q", a.epochs(), d.epochs(), result.Missing)
		}
	})
}

// A faulty keeper announces four epochs to a member, hands out no secret, and is evicted.
func TestAnnouncementsOfAnEvictedKeeperBlockNoEpoch(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, d := c.startWithSecondKeeper()
		for i := range uint64(epochs.MaxPendingEpochs) {
			learn(d, c.announce(k, 10_000+i, time.Now()).install)
		}
		k.crash()
		a.revoke(VerbEvict, "k")
		time.Sleep(3 * time.Minute)
		if result := c.rotate(a); len(primaryEpochs(a, d)) != 1 {
			t.Errorf("a holds %s and d holds %s; missing: %q", a.epochs(), d.epochs(), result.Missing)
		}
	})
}

// The primary epoch is more than a day older than the installed epoch. The keeper must not outbid that epoch.
func TestInstalledKeyWaitsForKeysUse(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k := c.host("a"), c.host("k", pki.RoleKeeper)
		a.setRotateEvery(168 * time.Hour)
		k.setRotateEvery(168 * time.Hour)
		a.start()
		k.start().join(a)
		c.settle()
		a.stop()
		k.stop()
		time.Sleep(30 * time.Hour)
		a.start()
		k.start().join(a)
		c.settle()
		must(k.node.Install(t.Context(), nil))(t)
		before := a.epochs()
		time.Sleep(3 * time.Minute)
		if a.epochs() != before {
			t.Errorf("the member has the epochs %s, want %s", a.epochs(), before)
		}
	})
}

func (h *host) primaryReason() string {
	return h.node.ledger.InstallStatement(h.node.ledger.PrimaryEpoch()).Reason
}

func TestMisdatedUnusedEpochIsReplaced(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		clockA, _ := a.skewClock()
		clockB, _ := b.skewClock()
		setClocks := func(offset time.Duration) {
			clockA.Store(int64(offset))
			clockB.Store(int64(offset))
			time.Sleep(time.Minute)
		}
		b.start().join(a.start())
		setClocks(30 * time.Minute)
		must(a.node.Install(t.Context(), nil))(t)
		setClocks(0)
		if got := b.epochs(); got != "3*" {
			t.Errorf("b holds %q, want only epoch 3", got)
		}
	})
}

// An attacker with the key of an evicted keeper contests each primary.
func TestWaitsBetweenOutbidsDouble(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k := c.host("a"), c.host("k", pki.RoleKeeper)
		a.setRotateEvery(3 * time.Minute)
		k.start().join(a.start())
		c.settle()
		k.crash()
		a.revoke(VerbEvict, "k")
		time.Sleep(time.Minute)
		for _, seconds := range []time.Duration{0, 40, 80, 160, 180} {
			begin, primary := time.Now(), a.node.ledger.PrimaryEpoch()
			learn(a, c.announce(k, primary, begin).install)
			for a.node.ledger.PrimaryEpoch() == primary && time.Since(begin) < time.Hour {
				time.Sleep(time.Second)
			}
			took, want := time.Since(begin), seconds*time.Second
			if (took-want).Abs() > epochs.KeeperCheckInterval+time.Second || a.primaryReason() != "outbid" {
				t.Errorf("got the reason %q after %v, want an outbid after %v", a.primaryReason(), took, want)
			}
		}
	})
}
