package secgossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// setRotateEvery sets the rotation interval of a host, and returns a log for it.
func (h *host) setRotateEvery(every time.Duration) *logBuffer {
	log := new(logBuffer)
	h.settings = func(c *Config) {
		c.RotateEvery = every
		c.Logger = slog.New(slog.NewTextHandler(log, nil))
	}
	return log
}

func TestEpochsAreRotatedByAge(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b", pki.RoleKeeper), c.host("d")
		logs := []*logBuffer{a.setRotateEvery(10 * time.Minute), b.setRotateEvery(10 * time.Minute), d.setRotateEvery(10 * time.Minute)}
		a.start()
		b.start().join(a)
		d.start().join(a)
		time.Sleep(35 * time.Minute)
		for _, h := range []*host{a, b, d} {
			if got := h.epochs(); got != "4*" {
				t.Errorf("after 35 minutes %s holds %q, want %q", h.name, got, "4*")
			}
		}
		if len(lines(logs[0], "epoch rotated")) != 3 || len(lines(logs[1], "epoch rotated")) != 0 {
			t.Errorf("a rotated %d times and b %d times, want the keeper with the lowest name alone",
				len(lines(logs[0], "epoch rotated")), len(lines(logs[1], "epoch rotated")))
		}
		a.crash() // the next keeper takes over
		time.Sleep(11 * time.Minute)
		if got := primaryEpochs(b, d); len(got) != 1 || !strings.HasPrefix(got[0], "5 ") {
			t.Errorf("ten minutes after a is gone they use %q, want epoch 5", got)
		}
		a.start().join(d)
		c.settle()
		c.wantConverged(a, b, d)
	})
}

// The keeper crashes after all nodes have installed the new epoch, but before any node uses it. The next
// keeper resumes the rotation when it detects the failure, or the same keeper does after its restart. Neither
// waits for the full timeout.
func TestRotationThatWasCutShortIsResumed(t *testing.T) {
	skipIfShort(t)
	for _, another := range []bool{true, false} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, d := c.host("a"), c.host("d")
			b := c.host("b")
			if another {
				b = c.host("c", pki.RoleKeeper)
			}
			a.start()
			b.start().join(a)
			d.start().join(a)
			c.settle()
			install, err := a.node.rotator.BeginRotation("operator")
			if err != nil {
				t.Fatal(err)
			}
			a.node.rotator.Distribute(t.Context(), install, nil)
			a.crash()
			if got := d.epochs(); got != "1* 2" {
				t.Fatalf("d holds %q, want %q", got, "1* 2")
			}
			time.Sleep(epochs.UnfinishedAfter / 2)
			if !another {
				a.start().join(d)
				time.Sleep(epochs.UnfinishedAfter / 4)
			}
			if got := primaryEpochs(b, d); len(got) != 1 || !strings.HasPrefix(got[0], "2 ") {
				t.Errorf("another keeper %t: they use %q, want epoch 2", another, got)
			}
			if another {
				a.start().join(d)
			}
			c.settle()
			c.wantConverged(a, b, d)
			if got := d.epochs(); got != "2*" {
				t.Errorf("another keeper %t: d holds %q, want %q", another, got, "2*")
			}
		})
	}
}

// The old epoch stays while a live member cannot save the new epoch. It is removed automatically after that
// member follows.
func TestOldEpochIsRemovedOnceTheLastMemberFollows(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		if err := os.Rename(d.state, d.state+".gone"); err != nil {
			t.Fatal(err)
		}
		c.rotate(a)
		time.Sleep(5 * time.Minute)
		if got := a.epochs() + ", " + b.epochs(); got != "1 2*, 1 2*" {
			t.Errorf("while d needs epoch 1 a and b hold %s", got)
		}
		if err := os.Rename(d.state+".gone", d.state); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		for _, h := range []*host{a, b, d} {
			if got := h.epochs(); got != "2*" {
				t.Errorf("afterwards %s holds %q, want %q", h.name, got, "2*")
			}
		}
	})
}

// Without a live keeper the cluster keeps working, and logs a warning once an hour while a rotation is due.
func TestClusterWithoutAKeeperWorksAndWarns(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		log := d.setRotateEvery(10 * time.Minute)
		a.start()
		b.start().join(a)
		d.start().join(a)
		c.settle()
		a.crash()
		time.Sleep(9 * time.Minute)
		if got := len(lines(log, "no live keeper")); got != 0 {
			t.Errorf("%d warnings before the epoch's time is over", got)
		}
		time.Sleep(time.Hour + 10*time.Minute)
		if got := len(lines(log, "no live keeper")); got != 2 {
			t.Errorf("%d warnings in an hour and ten minutes, want 2", got)
		}
		if err := c.client("memo", "event:*").fire(b, "deploy", ""); err != nil {
			t.Fatal(err)
		}
		c.settle()
		if got := len(d.observations.names()); got != 1 {
			t.Errorf("d received %d events, want 1", got)
		}
	})
}

func TestEpochsHaveAShortestLife(t *testing.T) {
	_, err := New(Config{RotateEvery: MinRotateEvery - 1})
	if err == nil || !strings.Contains(err.Error(), fmt.Sprint(MinRotateEvery)) {
		t.Errorf("got %v, want the shortest life of an epoch", err)
	}
}

// No single member reaches the limit. The keeper must add the counts that all members report.
func TestEpochIsRotatedByTheVolumeOfAllMembers(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		const mark = 6000
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		log := a.setRotateEvery(7 * 24 * time.Hour)
		settings := a.settings
		a.settings = func(c *Config) { settings(c); c.volumeMark = mark }
		a.start()
		b.start().join(a)
		d.start().join(a)
		var own, all uint64
		for range 60 {
			time.Sleep(time.Minute)
			if len(lines(log, "epoch rotated")) > 0 {
				break
			}
			own, all = a.node.transport.SealedCount(1), a.node.Epochs()[0].Sealed
		}
		if got := lines(log, "epoch rotated"); len(got) != 1 || !strings.Contains(got[0], "reason=volume") {
			t.Fatalf("a has sealed %d of %d in total, and logs %q, want one rotation by volume", own, all, got)
		}
		if own > mark/2 || all <= own {
			t.Errorf("a alone sealed %d of the %d it knew of: the others need not have been counted", own, all)
		}
		if got := primaryEpochs(a, b, d); len(got) != 1 || !strings.HasPrefix(got[0], "2 ") {
			t.Errorf("they use %q, want epoch 2", got)
		}
	})
}

func TestOnlyMembersWithoutARecentSyncAreAsked(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		time.Sleep(members.StartupSyncPeriod) // until new nodes stop their frequent syncs
		heard := func(h *host) time.Time {
			return a.node.transport.PeerStatus(a.node.roster.Get(h.identity.Name)).StateTime
		}
		before := []time.Time{heard(b), heard(d)}
		a.node.rotator.SyncStaleMembers(t.Context(), time.Minute)
		if !heard(b).Equal(before[0]) || !heard(d).Equal(before[1]) {
			t.Error("members with a recent sync are asked")
		}
		a.node.rotator.SyncStaleMembers(t.Context(), time.Second)
		if !heard(b).After(before[0]) || !heard(d).After(before[1]) {
			t.Errorf("synced at %v and %v, as before: members without a recent sync are not asked", heard(b), heard(d))
		}
	})
}

// The first keeper is alive, but its disk is full. The next keeper rotates in its place until the first
// keeper can write again.
func TestNextKeeperRotatesWhileTheFirstCannotWrite(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b", pki.RoleKeeper), c.host("d")
		disk, log := a.useKeyringDisk()
		logB := b.setRotateEvery(DefaultRotateEvery)
		a.start()
		b.start().join(a)
		d.start().join(a)
		c.settle()
		disk.fill()
		time.Sleep(DefaultRotateEvery + epochs.TakeoverDelay + time.Minute)
		if got := primaryEpochs(b, d); len(got) != 1 || !strings.HasPrefix(got[0], "2 ") {
			t.Errorf("two minutes after epoch 1 had its time b and d use %q, want epoch 2", got)
		}
		time.Sleep(5 * time.Minute)
		if got := a.node.ActingKeeper() + b.node.ActingKeeper() + d.node.ActingKeeper(); got != "bbb" {
			t.Errorf("a, b and d report %q as the acting keeper, want b", got)
		}
		time.Sleep(DefaultRotateEvery - 5*time.Minute)
		if got := primaryEpochs(b, d); len(got) != 1 || !strings.HasPrefix(got[0], "3 ") {
			t.Errorf("after another hour b and d use %q, want epoch 3", got)
		}
		if got := len(lines(log, "level=ERROR")); got > 3 {
			t.Errorf("in two hours a logs %d errors, want one an hour:\n%s", got, strings.Join(lines(log, "level=ERROR"), ""))
		}
		disk.freeSpace()
		time.Sleep(2 * time.Minute)
		c.wantConverged(a, b, d)
		if got := a.node.ActingKeeper() + b.node.ActingKeeper() + d.node.ActingKeeper(); got != "aaa" {
			t.Errorf("with space a, b and d report %q as the acting keeper, want a", got)
		}
		time.Sleep(DefaultRotateEvery)
		c.wantConverged(a, b, d)
		if len(lines(logB, "epoch rotated")) != 2 || len(lines(log, "epoch rotated")) != 1 {
			t.Errorf("b rotated %d times and a %d times, want 2 and then 1", len(lines(logB, "epoch rotated")), len(lines(log, "epoch rotated")))
		}
	})
}

// A keeper evicts d and crashes before it creates the new epoch. The first of the remaining keepers has a
// full disk.
func TestEvictedNodesEpochGoesOutOfUseThoughAKeeperCannotWrite(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, k, d := c.host("a"), c.host("b", pki.RoleKeeper), c.host("c", pki.RoleKeeper), c.host("d")
		disk, _ := a.useKeyringDisk()
		a.start()
		for _, h := range []*host{b, k, d} {
			h.start().join(a)
		}
		c.settle()
		disk.fill()
		must(b.node.rotator.EnactRevocation(RevocationRequest{Verb: VerbEvict, Name: "d"}, time.Now()))(t)
		time.Sleep(time.Second)
		b.crash()
		time.Sleep(epochs.TakeoverDelay + time.Minute)
		if got := mustPrimary(k); got != 2 {
			t.Errorf("two minutes after d was evicted keeper c uses epoch %d, want 2", got)
		}
		if got := d.epochs(); got != "1*" {
			t.Errorf("d holds %q, want %q", got, "1*")
		}
	})
}

// The operator interrupts a ban on the last keeper, while the first keeper has a full disk. The last keeper must not
// wait for its turn to complete its own rotation.
func TestKeeperResumesItsOwnRotationAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b", pki.RoleKeeper)
		disk, _ := a.useKeyringDisk()
		a.start()
		b.start().join(a)
		c.settle()
		disk.fill()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := b.node.Revoke(ctx, RevocationRequest{Verb: VerbBan, Name: "x"}); err == nil {
			t.Fatal("the ban is complete, want it to be interrupted")
		}
		time.Sleep(2*epochs.KeeperCheckInterval + epochs.RotateDeadline)
		if got := mustPrimary(b); got != 2 {
			t.Errorf("b uses epoch %d, want 2", got)
		}
	})
}

// Two parts of a cluster make epoch 2, and only one part uses it. If the unused epoch wins, it lacks a use statement.
// A keeper must sign that statement without waiting for the keeper that precedes it.
func TestEveryKeeperAnnouncesAPrimaryThatWonATie(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b", pki.RoleKeeper)
		a.start()
		b.start().join(a)
		c.settle()
		for range 40 { // each epoch wins half of the ties
			number := mustPrimary(b) + 1
			unused := must(a.node.rotator.BeginRotation("by hand"))(t)
			must(b.node.rotator.BeginRotation("by hand"))(t)
			must(b.node.Use(t.Context(), number, nil))(t)
			time.Sleep(2 * epochs.KeeperCheckInterval)
			if got := mustPrimary(a); got != number {
				t.Fatalf("a uses epoch %d, want %d", got, number)
			}
			if bytes.Equal(b.node.ledger.InstallStatement(number).Raw, unused.Raw) {
				return
			}
		}
		t.Error("the unused epoch never won, want it to win a tie")
	})
}

// The first keeper's disk gets space just when the next keeper takes over, so both start an epoch.
func TestKeepersThatActAtOnceComeToOneEpoch(t *testing.T) {
	skipIfShort(t)
	for _, later := range []time.Duration{0, 10 * time.Millisecond, time.Second} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b, d := c.host("a"), c.host("b", pki.RoleKeeper), c.host("d")
			disk, _ := a.useKeyringDisk()
			a.start()
			b.start().join(a)
			d.start().join(a)
			disk.fill()
			time.Sleep(DefaultRotateEvery + epochs.TakeoverDelay - epochs.KeeperCheckInterval)
			for range 20_000 {
				if b.epochs() != "1*" {
					break
				}
				time.Sleep(time.Millisecond)
			}
			time.Sleep(later)
			disk.freeSpace()
			time.Sleep(3 * time.Minute)
			c.wantConverged(a, b, d)
			if a.epochs() != b.epochs() || b.epochs() != d.epochs() || len(b.node.Epochs()) != 1 {
				t.Errorf("%v later: a holds %q, b %q and d %q, want one epoch", later, a.epochs(), b.epochs(), d.epochs())
			}
		})
	}
}

// Keeper k has evicted x and an earlier identity of keeper a. After k is evicted, a signs the eviction of x
// again, and skips the eviction of its own name.
func TestKeeperSignsRevocationsAgainExceptItsOwnEviction(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		k, a, x := c.host("k"), c.host("a", pki.RoleKeeper), c.host("x")
		k.start()
		a.start().join(k)
		x.start().join(k)
		c.settle()
		k.revoke(VerbEvict, "a")
		a.stop()
		a.resetState()
		c.issuedBy(c.issuer("first"), a, pki.RoleKeeper)
		_, log := a.skewClock()
		a.start().join(k)
		c.settle()
		k.revoke(VerbEvict, "x")
		a.revoke(VerbEvict, "k")
		time.Sleep(time.Minute)
		signers := make(map[string]string)
		for _, one := range a.node.Revocations() {
			signers[one.Name] = one.Keeper
		}
		if signers["x"] != "a" {
			t.Errorf("revocations are signed by %v, want that of x by a", signers)
		}
		if got := lines(log, "cannot sign revocations again"); len(got) > 0 {
			t.Errorf("a logs %q", got)
		}
	})
}

// The acting keeper should sign the revocations of an evicted keeper again, but cannot write its state
// folder. Another keeper must do it.
func TestRevocationsAreSignedAgainByAKeeperThatCanWrite(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, k, x := c.host("a"), c.host("b", pki.RoleKeeper), c.host("k", pki.RoleKeeper), c.host("x")
		_, log := a.skewClock()
		a.start()
		for _, h := range []*host{b, k, x} {
			h.start().join(a)
		}
		c.settle()
		k.revoke(VerbEvict, "x")
		must(a.node.rotator.EnactRevocation(RevocationRequest{Verb: VerbEvict, Name: "k"}, time.Now()))(t)
		if err := os.Rename(a.state, a.state+".gone"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(epochs.TakeoverDelay - epochs.KeeperCheckInterval)
		if got := len(lines(log, "level=ERROR", "cannot sign revocations again")); got != 1 {
			t.Errorf("in a minute it is logged %d times that revocations cannot be signed again, want once", got)
		}
		time.Sleep(time.Minute)
		for _, one := range a.node.Revocations() {
			if one.Name == "x" && one.Keeper != "b" {
				t.Errorf("the eviction of x is signed by %s, want b", one.Keeper)
			}
		}
		if err := os.Rename(a.state+".gone", a.state); err != nil {
			t.Fatal(err)
		}
	})
}

// A manual rotation fails because the disk is full. The error must leave the node's status when the disk has
// space, although no further write is due.
func TestStatusIsRightSoonAfterAKeyringCanBeWrittenAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a")
		disk, log := a.useKeyringDisk()
		a.start()
		disk.fill()
		if _, err := a.node.Rotate(t.Context(), ignoreProgress); !errors.Is(err, ErrUnwritten) {
			t.Fatalf("got %v, want ErrUnwritten", err)
		}
		time.Sleep(time.Minute)
		if got := a.node.Info()["disk"]; got["keyring"] == "" {
			t.Errorf("with a full disk status reports %v", got)
		}
		disk.freeSpace()
		time.Sleep(2 * persist.RetryEvery)
		if got := a.node.Info()["disk"]; len(got) > 0 {
			t.Errorf("with space status reports %v", got)
		}
		if got := len(lines(log, "level=ERROR")); got != 1 {
			t.Errorf("it is logged %d times, want once", got)
		}
	})
}
