package secgossip

import (
	"crypto/sha256"
	"errors"
	"math"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// receiveRemovals simulates a packet of removals from b.
func (h *host) receiveRemovals(removals [][]byte) {
	h.node.gossip.Receive(&guard.Peer{Name: "b"}, wire.PacketRemovals, removals)
}

// removal signs a removal of the named node, for the record that host by has of it.
func (c *client) removal(by *host, name string, prune bool) []byte {
	c.c.t.Helper()
	for _, m := range by.node.Members() {
		if m.Name == name {
			return must(rpcauth.SignRemoval(c.key, c.token, rpcauth.RemovalRequest{
				Cluster: c.c.root.Trust().Cluster(), Node: name, Key: sha256.Sum256(m.Key[:]), Sequence: m.Sequence, Prune: prune,
			}, time.Now()))(c.c.t)
		}
	}
	c.c.t.Fatalf("%s knows no %s", by.name, name)
	return nil
}

// startWithFailedHost starts three hosts and lets d fail. It also returns a client that may remove members.
func (c *cluster) startWithFailedHost() (a, b, d *host, operator *client) {
	a, b, d = c.startThree()
	d.crash()
	time.Sleep(30 * time.Second)
	if got, want := b.statuses(), "a alive, b alive, d failed"; got != want {
		c.t.Fatalf("b sees %q, want %q", got, want)
	}
	return a, b, d, c.client("operator", rpcauth.Grant(rpcauth.NodeLeave))
}

func TestFailedMemberIsMadeToLeaveEverywhere(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _, operator := c.startWithFailedHost()
		if status, err := a.node.ForceLeave(operator.removal(a, "d", false), operator.publicKey()); status != StatusLeft || err != nil {
			t.Fatalf("got %q, %v", status, err)
		}
		c.settle()
		for _, h := range []*host{a, b} {
			if got, want := h.statuses(), "a alive, b alive, d left"; got != want {
				t.Errorf("%s sees %q, want %q", h.name, got, want)
			}
			if !slices.Contains(h.observations.memberEvents(), "member-leave d") {
				t.Errorf("%s received %v", h.name, h.observations.memberEvents())
			}
		}
	})
}

func TestPrunedMemberIsForgottenEverywhereAndComesBack(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d, operator := c.startWithFailedHost()
		if status, err := b.node.ForceLeave(operator.removal(b, "d", true), operator.publicKey()); status != "" || err != nil {
			t.Fatalf("got %q, %v", status, err)
		}
		time.Sleep(5 * time.Minute) // later syncs must not restore the record
		for _, h := range []*host{a, b} {
			if got, want := h.statuses(), "a alive, b alive"; got != want {
				t.Errorf("%s sees %q, want %q", h.name, got, want)
			}
			if h.node.roster.Get("d") != nil {
				t.Errorf("%s still holds the record of d", h.name)
			}
			if !slices.Contains(h.observations.memberEvents(), "member-reap d") {
				t.Errorf("%s received %v", h.name, h.observations.memberEvents())
			}
		}
		d.start().join(a)
		c.wantRejoined(a, b, d)
	})
}

// Threat C19: a removal is replayed after its node has rejoined and failed again.
func TestRemovalDoesNotApplyToALaterRun(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d, operator := c.startWithFailedHost()
		raw := operator.removal(a, "d", true)
		d.start().join(a)
		c.wantRejoined(a, b, d)
		d.crash()
		time.Sleep(30 * time.Second)
		if _, err := a.node.ForceLeave(raw, operator.publicKey()); !errors.Is(err, ErrAlive) {
			t.Errorf("got %v, want ErrAlive", err)
		}
		for _, h := range []*host{a, b} {
			h.receiveRemovals([][]byte{raw})
		}
		c.settle()
		if got, want := b.statuses(), "a alive, b alive, d failed"; got != want {
			t.Errorf("b sees %q, want %q", got, want)
		}
	})
}

func TestLiveMemberRefutesItsRemoval(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		operator := c.client("operator", rpcauth.Grant(rpcauth.NodeLeave))
		raw := operator.removal(a, "d", true)
		if _, err := a.node.ForceLeave(raw, operator.publicKey()); !errors.Is(err, ErrAlive) {
			t.Errorf("got %v, want ErrAlive", err)
		}
		before := d.node.localRecord.SignedRecord()
		for _, h := range []*host{a, b, d} {
			h.receiveRemovals([][]byte{raw})
		}
		c.settle()
		if slices.Equal(before, d.node.localRecord.SignedRecord()) {
			t.Error("d signed no newer record")
		}
		time.Sleep(time.Minute)
		d.crash() // the refuted removal must not apply to this failure
		time.Sleep(30 * time.Second)
		for _, h := range []*host{a, b} {
			if got, want := h.statuses(), "a alive, b alive, d failed"; got != want {
				t.Errorf("%s sees %q, want %q", h.name, got, want)
			}
		}
	})
}

func TestRemovalNeedsItsClientAndAMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d, operator := c.startWithFailedHost()
		other := c.client("other", rpcauth.Grant(rpcauth.Monitor))
		if _, err := a.node.ForceLeave(other.removal(a, "d", false), other.publicKey()); !errors.Is(err, rpcauth.ErrGrant) {
			t.Errorf("without the grant: got %v", err)
		}
		b.receiveRemovals([][]byte{other.removal(a, "d", false)})
		if _, err := a.node.ForceLeave(operator.removal(a, "d", false), other.publicKey()); !errors.Is(err, ErrNotYours) {
			t.Errorf("signed by another: got %v", err)
		}
		raw := operator.removal(a, "d", false)
		for i := range raw {
			forged := slices.Clone(raw)
			forged[i] ^= 1
			if _, err := a.node.ForceLeave(forged, operator.publicKey()); err == nil {
				t.Errorf("byte %d flipped: taken", i)
			}
		}
		unknown := must(rpcauth.SignRemoval(operator.key, operator.token, rpcauth.RemovalRequest{
			Cluster: c.root.Trust().Cluster(), Node: "nobody", Sequence: 1,
		}, time.Now()))(t)
		if _, err := a.node.ForceLeave(unknown, operator.publicKey()); !errors.Is(err, ErrUnknownMember) {
			t.Errorf("nobody: got %v", err)
		}
		time.Sleep(rpcauth.RemovalLife)
		if _, err := a.node.ForceLeave(raw, operator.publicKey()); !errors.Is(err, rpcauth.ErrExpired) {
			t.Errorf("an old one: got %v", err)
		}
		if got, want := b.statuses(), "a alive, b alive, d failed"; got != want {
			t.Errorf("b sees %q, want %q", got, want)
		}
		_ = d
	})
}

func TestMembersThatAreGoneAreForgottenInTime(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		a.settings = func(c *Config) { c.ReconnectTimeout, c.TombstoneTimeout = 10*time.Minute, 5*time.Minute }
		a.start()
		b.start().join(a)
		d.start().join(a)
		c.settle()
		if err := b.node.Leave(); err != nil {
			t.Fatal(err)
		}
		c.settle()
		b.stop()
		time.Sleep(5 * time.Second) // until d has saved that b is gone
		d.crash()
		for _, step := range []struct {
			after time.Duration
			want  string
		}{{4 * time.Minute, "a alive, b left, d failed"}, {2 * time.Minute, "a alive, d failed"}, {5 * time.Minute, "a alive"}} {
			time.Sleep(step.after)
			if got := a.statuses(); got != step.want {
				t.Errorf("got %q, want %q", got, step.want)
			}
		}
		if got := len(a.node.roster.Peers()); got != 1 {
			t.Errorf("the roster holds %d nodes", got)
		}
		d.start().join(a)
		c.wantRejoined(a, d)
	})
}

// A partition lasts until each side has forgotten the other. The first stream between the sides must merge
// the cluster again.
func TestSidesThatForgotEachOtherMeetAgain(t *testing.T) {
	skipIfShort(t)
	for _, cut := range []int{1, 2} { // number of hosts on the smaller side
		inBubble(t, func(t *testing.T, c *cluster) {
			var all []*host
			var addrs []netip.Addr
			for _, name := range []string{"a", "b", "d", "e"} {
				h := c.host(name)
				h.settings = func(c *Config) { c.ReconnectTimeout = MinReap }
				all, addrs = append(all, h.start()), append(addrs, h.addr.Addr())
				if len(all) > 1 {
					h.join(all[0])
				}
			}
			time.Sleep(10 * time.Second)
			c.net.Partition(addrs[:cut], addrs[cut:])
			time.Sleep(3 * time.Minute)
			if got, want := len(all[0].node.Members()), cut; got != want {
				t.Fatalf("a knows %d members, want the %d on its side", got, want)
			}
			c.net.Heal()
			all[0].join(all[3])
			time.Sleep(20 * time.Second)
			for _, h := range all {
				h.wantStatuses(t, "a alive, b alive, d alive, e alive")
			}
		})
	}
}

// Threat C03: members must reject a record with a huge sequence number, because its node could never
// supersede it.
func TestSequenceFarAheadSilencesNobody(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		raw := d.record(math.MaxInt64 - 2)
		for _, h := range []*host{a, b} {
			if _, err := h.node.roster.Admit(raw, time.Now()); err == nil {
				t.Errorf("%s took it", h.name)
			}
		}
		d.crash()
		d.start().join(a)
		c.wantRejoined(a, b, d)
	})
}
