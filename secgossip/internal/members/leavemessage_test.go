package members

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/gossip"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// signLeaveMessage gives a node a leaving record, and returns its signed leave message.
func (l lab) signLeaveMessage(name pki.Name, sequence uint64, key ed25519.PrivateKey) (farewell []byte) {
	l.recordWithKey(name, sequence, true, key.Public().(ed25519.PublicKey))
	farewell, err := wire.SignLeaveMessage(key, l.config.Cluster, wire.LeaveMessage{Name: string(name), Sequence: sequence})
	if err != nil {
		panic(err)
	}
	return farewell
}

// Threat C10: a member keeps sending leave messages, each for a new record.
func TestLeaveMessagesOfOneMemberAreForwardedOnceAMinute(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		_, key, _ := ed25519.GenerateKey(nil)
		for sequence := range uint64(100) {
			l.receiveRemovals("d", [][]byte{l.signLeaveMessage("d", sequence+2, key)})
			time.Sleep(100 * time.Millisecond)
		}
		if got := l.world.gossip.Len(); got != 1 {
			t.Errorf("%d leave messages of one member were forwarded within ten seconds, want 1", got)
		}
		time.Sleep(2 * leaveMessageInterval)
		l.notifyLeave("d")
		l.receiveRemovals("d", [][]byte{l.signLeaveMessage("d", 200, key)})
		synctest.Wait()
		if got := l.world.gossip.Len(); got != 2 {
			t.Errorf("%d leave messages were forwarded, want one more after a while", got)
		}
		if m, _ := l.Get("d"); m.State != StateGone {
			t.Errorf("d is %s, want it gone", m.State)
		}
	})
}

// Threat C10: one member cannot fill the queue of unverified removals.
func TestRemovalsOfOneMemberLeaveRoomForOthers(t *testing.T) {
	spreader := gossip.New(gossip.Config{}) // not running, so the queue fills
	l := New(Config{Removals: spreader.AddQueue(wire.PacketRemovals, gossip.NoFallback)})
	for range 100 {
		spreader.Receive(&guard.Peer{Name: "b"}, wire.PacketRemovals, [][]byte{{1}})
	}
	before := l.Counters()["removals_overflow"]
	spreader.Receive(&guard.Peer{Name: "d"}, wire.PacketRemovals, [][]byte{{1}})
	if got := l.Counters()["removals_overflow"]; before == 0 || got != before {
		t.Errorf("%d removals of b were dropped, and %d of d; want some and none", before, got-before)
	}
}

// A stream supplies the removals that this node missed while it was down. Removals that are older than
// removalLifetime are rejected.
func TestRemovalFromAStreamCountsForAsLongAsOthersHoldIt(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		early, late := l.removal(1, "b", 1, false), l.removal(1, "d", 1, false)
		time.Sleep(l.removalLifetime() - time.Minute)
		l.notifyLeave("b")
		l.notifyLeave("d")
		if err := l.LearnRemoval(early); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		if err := l.LearnRemoval(late); !errors.Is(err, pki.ErrExpired) {
			t.Errorf("one that nobody holds any more: got %v, want ErrExpired", err)
		}
		if got, want := l.statuses(), "a alive, b left, d failed"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// Hosts that are down still have the record of a pruned node, and need the removal later.
func TestRemovalIsStoredAfterItsNodeIsForgotten(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		l.notifyLeave("d")
		empty, _ := l.Removals()
		l.receiveRemovals("b", [][]byte{l.removal(1, "d", 1, true)})
		synctest.Wait()
		if digest, items := l.Removals(); len(items) != 1 || digest == empty || l.world.Get("d") != nil {
			t.Errorf("%d removals are held, want that of d, which was pruned", len(items))
		}
		time.Sleep(l.removalLifetime() + 2*reapInterval)
		if digest, items := l.Removals(); len(items) != 0 || digest != empty {
			t.Errorf("%d removals are held when nobody can need them any more", len(items))
		}
	})
}

// Short-lived hosts can send thousands of leave messages a day.
func TestNewRemovalsReplaceTheOldest(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		for i := range wire.MaxRecords {
			name := fmt.Sprint("n", i)
			l.removals.byNode[name] = signedRemoval{Node: name, expiresAt: time.Now().Add(time.Hour + time.Duration(i)*time.Second)}
		}
		l.notifyLeave("d")
		if err := l.LearnRemoval(l.removal(1, "d", 1, false)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		_, first := l.removals.byNode["n0"]
		_, second := l.removals.byNode["n1"]
		if m, _ := l.Get("d"); m.State != StateGone || first || !second || len(l.removals.byNode) != wire.MaxRecords {
			t.Errorf("d is %s, and %d removals are held; the oldest: %t, the next: %t", m.State, len(l.removals.byNode), first, second)
		}
	})
}

// Two clients remove a member at two nodes. Both nodes must store the same removal, or every stream would
// transfer both removals.
func TestMembersHoldTheSameRemoval(t *testing.T) {
	var digests [2][32]byte
	for i := range digests {
		inLab(t, func(t *testing.T, l lab) {
			l.notifyLeave("d")
			both := [][]byte{l.removal(1, "d", 1, false), l.removal(2, "d", 1, false)}
			for _, raw := range [][]byte{both[i], both[1-i]} {
				if err := l.LearnRemoval(raw); err != nil {
					t.Fatal(err)
				}
			}
			digests[i], _ = l.Removals()
		})
	}
	if digests[0] != digests[1] {
		t.Error("the stored removal depends on the order of arrival")
	}
}

// A partitioned member may rejoin without having seen its removal. If it fails later, it must count as failed
// and not as left.
func TestRemovalEndsWhenItsMemberIsBack(t *testing.T) {
	for _, prune := range []bool{false, true} {
		inLab(t, func(t *testing.T, l lab) {
			l.notifyLeave("d")
			l.receiveRemovals("b", [][]byte{l.removal(1, "d", 1, prune)})
			synctest.Wait()
			l.record("d", 1, false)
			l.notifyJoin("d")
			time.Sleep(2 * reapInterval)
			l.notifyLeave("d")
			time.Sleep(2 * reapInterval)
			if got, want := l.statuses(), "a alive, b alive, d failed"; got != want {
				t.Errorf("pruned %t: got %q, want %q", prune, got, want)
			}
		})
	}
}

// The member was back briefly, and only its new record reached this node.
func TestRemovedMemberThatSignsAnotherRecordIsExpectedBack(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		l.notifyLeave("d")
		l.receiveRemovals("b", [][]byte{l.removal(1, "d", 1, false)})
		synctest.Wait()
		if m, _ := l.Get("d"); m.State != StateGone {
			t.Fatalf("d is %s, want it gone", m.State)
		}
		l.record("d", 2, false)
		time.Sleep(2 * reapInterval)
		if m, _ := l.Get("d"); m.State != StateAway {
			t.Errorf("d is %s, want it away", m.State)
		}
	})
}
