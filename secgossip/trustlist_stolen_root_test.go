package secgossip

import (
	"crypto/ed25519"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/rootplan"
	"github.com/secgossip/secgossip/internal/private"
	"github.com/secgossip/secgossip/pki"
)

func newLaptopTheft(since time.Time, stay ...string) Theft {
	theft := Theft{Since: since, Stay: stay}
	*private.Edit(&theft) = rootplan.Options{IsRootStolen: true, IsNewList: true}
	return theft
}

// makeKeeper gives a stopped or new host an issuing key that the root key certifies now.
func (s *theft) makeKeeper(h *host) {
	s.issuers[h.name] = s.issuer(h.name)
	s.issuers[h.name].BindNode(h.identity.Signing.Public().(ed25519.PublicKey))
	s.issuedBy(s.issuers[h.name], h, pki.RoleKeeper)
	h.start().join(s.a)
	s.settle()
}

func TestNoSignatureOfAStolenRootKeyIsTrusted(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		made, own := c.host("made"), c.host("own")
		s.makeKeeper(made)
		s.makeKeeper(own)
		s.a.revoke(VerbEvict, "y")
		s.a.revoke(VerbEvict, "b")
		if _, plan, _ := s.plan(s.x, newLaptopTheft(s.safeUntil)); !slices.Equal(plan.Undecided, []pki.Name{"b"}) {
			t.Errorf("the undecided keepers are %v, want b", plan.Undecided)
		}
		plan := s.wantPlan(s.x, newLaptopTheft(s.safeUntil, "b", "own"),
			"a b k own x y | alice, keeper: new, made: new; its issuing key ends, mallory, node: new")
		if !plan.EndsClients || len(plan.Evictions) > 0 || len(plan.Cancelled) != 2 {
			t.Errorf("got %+v, want no eviction, two cancellations, and the end of all clients", plan)
		}
		made.wantRefused("after the list", s.a, s.x)
	})
}

func TestPlanNamesHostsThatTheThiefsListOmits(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		s.signTrustList(s.x, "k", "a", "b", "node")
		c.settle()
		_, plan, err := s.plan(s.x, newLaptopTheft(s.safeUntil))
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(plan.Ended, func(one RecoveryIdentity) bool { return one.Name == "y" }) {
			t.Errorf("the plan %q does not name y", describePlan(plan))
		}
		s.recoverFrom(s.x, newLaptopTheft(s.safeUntil, "y"))
		time.Sleep(time.Minute)
		s.wantHonestAlive("after the owner's list", s.a, s.y)
	})
}
