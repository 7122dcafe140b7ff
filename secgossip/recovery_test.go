package secgossip

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// describePlan returns the nodes that stay, and the identities that end with their reasons.
func describePlan(plan *Recovery) string {
	var stay, ended []string
	for _, one := range plan.Stay {
		stay = append(stay, string(one.Name))
	}
	for _, one := range plan.Ended {
		ended = append(ended, strings.TrimSuffix(fmt.Sprintf("%s: %s", one.Name, one.Why), ": "))
	}
	slices.Sort(ended)
	return strings.Join(stay, " ") + " | " + strings.Join(ended, ", ")
}

func (s *theft) wantPlan(at *host, theft Theft, want string) *Recovery {
	s.t.Helper()
	plan := s.recoverFrom(at, theft)
	if got := describePlan(plan); got != want {
		s.t.Errorf("got the plan %q, want %q", got, want)
	}
	time.Sleep(30 * time.Second)
	return plan
}

const attackerEnds = "alice, keeper: new, mallory, node: new"

func TestEvictionsOfTheAttackerEndNoHost(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		s.launder()
		s.x.node.revocations.Learn(s.signRevocation(s.keeper, evictionOf(s.b, 0)))
		s.k.revoke(VerbEvict, "y")
		s.a.revoke(VerbEvict, "k") // a then signs the eviction of y again
		time.Sleep(time.Minute)
		s.wantPlan(s.x, Theft{Name: "k", Since: s.safeUntil}, "a b x y | "+attackerEnds)
		s.wantHonestAlive("after the list", s.a, s.b, s.x, s.y)
	})
}

func TestEvictionsOfHonestKeepersOutlastTheList(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		s.a.revoke(VerbBan, "y")
		s.a.revoke(VerbEvict, "b")
		plan := s.wantPlan(s.x, Theft{Name: "k", Since: s.safeUntil}, "a x | alice, b: evicted by a; its issuing key ends, keeper: new, mallory, node: new, y: evicted by a")
		if len(plan.Bans) != 1 || plan.Bans[0].Name != "y" {
			t.Errorf("got the bans %+v, want that of y", plan.Bans)
		}
		guest := c.host("guest")
		c.issuedBy(s.issuers["b"], guest) // carries the trust list mark
		for _, h := range []*host{s.b, s.y, guest.start()} {
			h.wantRefused("after the list", s.a, s.x)
		}
	})
}

func TestCorrectionRestoresOnlyHostsOfTheSameTheft(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		s.wantPlan(s.x, Theft{Name: "k", Since: time.Now()}, "a b keeper node x y | alice, mallory")
		guest := c.host("guest")
		c.issuedBy(s.issuers["a"], guest)
		guest.start().join(s.a)
		if !s.x.awaitStatus("guest", StatusAlive) {
			t.Fatal("x does not list guest as alive")
		}
		c.settle()
		if plan := s.wantPlan(s.x, Theft{Name: "k", Since: s.safeUntil}, "a b guest x y | "+attackerEnds); plan.EndsClients {
			t.Error("the correction ends all clients, want that they stay")
		}

		second := time.Now()
		time.Sleep(time.Second)
		late := c.host("late")
		c.issuedBy(s.issuers["a"], late)
		late.start().join(s.a)
		if !s.x.awaitStatus("late", StatusAlive) { // gossip may miss x, which then waits for a push/pull
			t.Fatal("x does not list late as alive")
		}
		c.settle()
		s.wantPlan(s.x, Theft{Name: "b", Since: second}, "a guest x y | late: new")
		s.wantPlan(s.x, Theft{Name: "b", Since: time.Now()}, "a guest late x y | ")
		for _, h := range []*host{s.k, s.b, s.node, s.keeper} {
			h.wantRefused("after both thefts", s.a, s.x, guest, late)
		}
	})
}

func TestTheftThatDoesNotFitTheRecordsIsRefused(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		forged := c.host("forged")
		forged.name, forged.identity.Name = "y", "y"
		c.issuedBy(s.issuers["k"], forged)
		forged.start().join(s.x)
		for want, theft := range map[string]Theft{
			"is in the future":          {Name: "k", Since: time.Now().Add(time.Minute)},
			"has records only since":    {Name: "k", Since: s.safeUntil.Add(-time.Hour)},
			"knows no node kk":          {Name: "kk", Since: s.safeUntil},
			"on another host":           {Name: "x", Since: s.safeUntil},
			"cannot stay":               {Name: "k", Stay: []string{"a", "k"}},
			`knows no node "z"`:         {Name: "k", Stay: []string{"z"}},
			"2 nodes are called y":      {Name: "k", Stay: []string{"y"}},
			"either a time or the node": {Name: "k"},
		} {
			if _, _, err := c.plan(s.x, theft); !errors.Is(err, ErrTheft) || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: got %v, want %q", theft, err, want)
			}
		}
		s.a.revoke(VerbEvict, "x")
		s.x.node.revocations.Learn(s.a.node.SignedRevocations())
		if _, _, err := c.plan(s.x, Theft{Name: "k", Since: s.safeUntil}); !errors.Is(err, ErrNoRecords) {
			t.Errorf("on a host that an honest keeper has evicted: got %v, want ErrNoRecords", err)
		}
	})
}

// The state file of the roster does not store the addresses of evicted members.
func TestHostsThatRestartWhileEvictedMeetAgain(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		honest := []*host{s.a, s.b, s.x, s.y}
		s.evictAll(honest...)
		time.Sleep(10 * time.Second)
		for _, h := range honest {
			h.stop()
		}
		for _, h := range honest[:3] {
			h.start()
		}
		s.recoverFrom(s.x, Theft{Name: "k", Since: s.safeUntil})
		time.Sleep(time.Minute)
		s.y.start()
		time.Sleep(30 * time.Second)
		s.wantHonestAlive("after the list", honest...)
	})
}

func TestKeeperNamesItsStatementsThatTheListHasEnded(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		known, plan, err := c.plan(s.x, Theft{Name: "k", Since: s.safeUntil})
		if err != nil {
			t.Fatal(err)
		}
		list, _, err := known.SignRecovery(must(pki.NewRootAuthority(c.root.Signer(), c.trust()))(t), plan, "", time.Now())
		time.Sleep(5 * time.Second) // the list has reached no host yet
		guest := c.host("guest")
		c.issuedBy(s.issuers["a"], guest)
		guest.start().join(s.a)
		s.a.revoke(VerbEvict, "y")
		if err := errors.Join(err, s.x.node.TakeTrustList(list, nil)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		const want = "the trust list has ended statements that this keeper signed without it: the invitation of node guest, the eviction of y"
		for _, h := range []*host{s.a, s.x} {
			if got := strings.Join(h.problemTexts(), "\n"); !strings.Contains(got, want) {
				t.Errorf("%s has the problems %q, want %q", h.name, got, want)
			}
		}
		if err := guest.node.ShutOut(); !errors.Is(err, pki.ErrNotListed) {
			t.Errorf("guest reports %v, want that it is not on the list", err)
		}
	})
}

func TestQueuedEventsOfAnEndedClientAreDropped(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		release := make(chan struct{})
		s.x.node.notices.events <- func() { <-release } // the observer is busy
		if err := s.mallory.fire(s.x, "evil", ""); err != nil {
			t.Fatal(err)
		}
		s.recoverFrom(s.x, Theft{Name: "k", Since: s.safeUntil})
		close(release)
		s.wantEvents("2", s.x, s.x)
		if got := s.x.observations.names(); slices.Contains(got, "evil:") {
			t.Errorf("x has delivered %q, want no event evil", got)
		}
	})
}

func TestKeeperFetchesTheListOfAClient(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		known, plan, err := c.plan(s.x, Theft{Name: "k", Since: s.safeUntil})
		if err != nil {
			t.Fatal(err)
		}
		list, _, err := known.SignRecovery(c.root, plan, "", time.Now())
		must(s.x.node.config.Trust.AddTrustList(must(list, err)(t)))(t) // adds the list without sending it to members
		token := must(rpcauth.InspectToken(c.client("bob", "admin").token))(t)
		if err := s.a.node.AwaitTrustList(t.Context(), token); err != nil || !s.a.node.config.Trust.HoldsTrustList(list) {
			t.Errorf("got %v, want that a has fetched the list", err)
		}
	})
}

func TestRootKeyLiftsItsBan(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, d := c.startThree()
		for _, verb := range []Verb{VerbBan, VerbUnban} {
			signed, _, err := ReadSavedState(a.state, c.trust(), time.Now()).RevokeByRoot(c.root, RevocationRequest{Verb: verb, Name: "d"}, time.Now())
			must(a.node.TakeRevocations(t.Context(), must(signed, err)(t)))(t)
			time.Sleep(5 * time.Second)
		}
		key := d.identity.Signing.Public().(ed25519.PublicKey)
		if !a.isRevoked(d) || a.node.revocations.Revoked(pki.KindNode, "d", key, time.Now()) {
			t.Errorf("got %+v, want that only the identity from before the unban is revoked", a.node.Revocations())
		}
	})
}

// An operator who evicts each removed host reaches the limit of revocations after some years.
func TestOldEvictionsMakeRoomForANewEviction(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		a.settings = func(config *Config) { config.StateDir = "" }
		a.start()
		b.start().join(a)
		d.start().join(a)
		b.stop()
		d.stop()
		old := time.Now().Add(-121 * 24 * time.Hour)
		orders := []RevocationRequest{
			{Verb: VerbBan, Name: "banned"}, {Verb: VerbEvict, Name: "b"}, {Verb: VerbEvict, Name: "recent", Key: [32]byte{1}},
			{Verb: VerbEvict, Name: "old", Key: [32]byte{2}, Before: old},
		}
		for i := len(orders); i < wire.MaxRevocations; i++ {
			orders = append(orders, RevocationRequest{Verb: VerbEvict, Name: fmt.Sprint("unused-", i)})
		}
		for i, order := range append(orders, RevocationRequest{Verb: VerbEvict, Name: "d"}, RevocationRequest{Verb: VerbEvict, Name: "last", Client: true}) {
			must(a.node.rotator.EnactRevocation(order, time.Now().Add(time.Duration(i)*time.Millisecond)))(t)
		}
		var got []string
		for _, one := range a.node.Revocations() {
			got = append(got, one.Name)
		}
		if got, want := slices.Concat(got[:4], got[len(got)-2:]), []string{"banned", "b", "recent", "unused-5", "d", "last"}; !slices.Equal(got, want) {
			t.Errorf("got the first and last revocations %q, want %q", got, want)
		}
	})
}
