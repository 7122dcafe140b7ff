package secgossip

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// The ordinary member m keeps a renewed credential secret until its keeper k is retired.
func TestOrdinaryMemberContestsNoEpoch(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, m, d := c.host("a"), c.host("k"), c.host("m"), c.host("d")
		issuer := c.issuer("k")
		c.issuedBy(issuer, k, pki.RoleKeeper)
		c.issuedBy(issuer, m)
		a.start()
		for _, h := range []*host{k, m, d} {
			h.start().join(a)
		}
		c.settle()
		secret := must(issuer.RenewNode(must(c.root.Trust().ReadVerified(m.identity.Credential))(t), time.Now()))(t)
		a.revoke(VerbEvict, "k")
		k.stop()
		c.settle()

		var contested uint64
		done, err := a.node.Rotate(t.Context(), func(Progress) {
			if number := a.node.ledger.State().HighestEpoch; number != contested {
				contested = number
				m.sendToAll(wire.PacketEpochs, c.announce(m, number, time.Now()).install.Raw, secret.Credential)
				time.Sleep(10 * time.Millisecond)
			}
		})
		if err != nil || len(done.Missing) > 0 || !done.Removed {
			t.Errorf("got %+v and %v, want a rotation on all three hosts", done, err)
		}
	})
}

// Keeper k has left for good, and was not evicted. An invitation then gives its name to an ordinary host.
func TestOrdinaryMemberWithTheNameOfAnIssuerSuppliesNoEnrollments(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k := c.host("a"), c.host("k")
		c.issuedBy(c.issuer("k"), k, pki.RoleKeeper)
		a.start()
		k.start().join(a)
		c.settle()
		must(0, k.node.Leave())(t)
		k.stop()
		c.settle()
		if holder, isTaken := a.node.Holder("k"); isTaken {
			t.Fatalf("the name belongs to %+v, want a free name", holder)
		}

		m := c.host("m")
		c.issue(m, "k")
		m.name = "k"
		m.settings = func(config *Config) {
			config.Enrollments = func([32]byte) ([]byte, error) { return []byte("by an ordinary host"), nil }
		}
		m.start().join(a)
		c.settle()
		if got, _ := a.node.Member("k"); got.Keeper || got.Status != StatusAlive {
			t.Fatalf("got %+v, want a live ordinary member", got)
		}
		if lists, silent := a.node.AskEnrollments(t.Context(), [32]byte{}); len(lists) > 0 || !slices.Contains(silent, "k") {
			t.Errorf("got the lists %q and the silent keepers %q, want no list and k", lists, silent)
		}
	})
}

// Threat C10: a client's events with the longest lifetime fill three quarters of the journal. The test writes them
// directly, because their signatures would take minutes.
func TestOneClientLeavesRoomInTheJournal(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		ci := c.client("ci", "event:*")
		sign := func(name string, life time.Duration) []byte {
			raw, _ := ci.signEvent(name, func(r *rpcauth.EventRequest) { r.Life = life })
			return raw
		}
		earlier := make([]persist.Entry, 524_288*3/4)
		for i := range earlier {
			binary.BigEndian.PutUint32(earlier[i].Key[:], uint32(i+1))
			earlier[i].ExpiresAt = time.Now().Add(rpcauth.MaxEventLife)
		}
		a.node.journal.Remember(earlier)
		last := sign("last", time.Hour)
		must(a.node.Fire(last, ci.publicKey()))(t)

		long := sign("long", rpcauth.DefaultEventLife+time.Second)
		got := a.node.FireAll([][]byte{long, last, sign("default", 0)}, ci.publicKey())
		if !errors.Is(got[0], ErrTooLarge) || !strings.Contains(got[0].Error(), "--ttl") {
			t.Errorf("a long life: got %v, want a refusal that names --ttl", got[0])
		}
		if !errors.Is(got[1], ErrDuplicate) {
			t.Errorf("a resent event: got %v, want %v", got[1], ErrDuplicate)
		}
		c.settle()
		must(b.node.Fire(sign("gossip", time.Hour), ci.publicKey()))(t)
		c.settle()
		if got, want := a.observations.names(), []string{"last:", "default:", "gossip:"}; !slices.Equal(got, want) {
			t.Errorf("got the events %q, want %q", got, want)
		}
	})
}
