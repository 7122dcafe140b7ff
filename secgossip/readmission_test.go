package secgossip

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// describeCancelled returns the cancelled revocations of a plan and its undecided keepers.
func describeCancelled(plan *Recovery) string {
	var all []string
	for _, one := range plan.Cancelled {
		all = append(all, fmt.Sprintf("%s ban=%t by %s: %s", one.Name, one.IsBan, one.Keeper, one.Reason))
	}
	return fmt.Sprintf("%s | %s", strings.Join(all, ", "), plan.Undecided)
}

func (s *theft) wantCancelled(theft Theft, want string) *Recovery {
	s.t.Helper()
	_, plan, err := s.plan(s.x, theft)
	if got := describeCancelled(must(plan, err)(s.t)); got != want {
		s.t.Errorf("%+v: got %q, want %q", theft, got, want)
	}
	return plan
}

// The operator evicts y through keeper k, and notices the theft of k later.
func TestPlanNamesEachHostThatReturns(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		for _, order := range []RevocationRequest{
			{Verb: VerbEvict, Name: "y", Reason: "break-in"}, {Verb: VerbEvict, Name: "node", Reason: "stays out"},
			{Verb: VerbBan, Name: "intern", Client: true, Reason: "left"},
		} {
			must(s.k.node.Revoke(t.Context(), order))(t)
			time.Sleep(5 * time.Second)
		}
		s.k.crash()
		s.x.stop()
		s.x.start() // the reasons are on disk
		const ban = "intern ban=true by k: left | []"
		const both = "y ban=false by k: break-in, " + ban
		theft := Theft{Name: "k", Since: s.safeUntil}
		if plan := s.wantCancelled(theft, both); len(plan.Bans) != 1 || plan.Bans[0].Name != "intern" {
			t.Errorf("got the bans %+v, want that of intern", plan.Bans)
		}

		// A later time keeps y out. The correction to an earlier time would readmit y.
		s.recoverFrom(s.x, Theft{Name: "k", Since: time.Now()})
		time.Sleep(10 * time.Second)
		s.wantCancelled(theft, both)

		theft.Without = []pki.Name{"y"}
		s.wantCancelled(theft, ban)
		s.recoverFrom(s.x, theft)
		time.Sleep(10 * time.Second)
		byName := Theft{Name: "k", Stay: []string{"a", "b", "y"}}
		for _, again := range []Theft{theft, {Name: "k", Since: s.safeUntil}, byName} {
			if plan := s.wantCancelled(again, ban); !strings.HasPrefix(describePlan(plan), "a b x |") {
				t.Errorf("%+v: got the plan %q, want that y stays out", again, describePlan(plan))
			}
		}
		s.y.wantRefused("after the list", s.a, s.b, s.x)
	})
}

func TestOperatorDecidesWhetherAnEvictedKeeperReturns(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		must(s.k.node.Revoke(t.Context(), RevocationRequest{Verb: VerbEvict, Name: "b", Reason: "attack"}))(t)
		s.k.crash()
		time.Sleep(5 * time.Second)
		s.wantCancelled(Theft{Name: "k", Since: s.safeUntil}, "b ban=false by k: attack | [b]")
		plan := s.wantCancelled(Theft{Name: "k", Since: s.safeUntil, Without: []pki.Name{"b"}}, " | []")
		if got := describePlan(plan); !strings.Contains(got, "a x y | alice, b: left out; its issuing key ends") {
			t.Errorf("got the plan %q, want that b and its issuing key end", got)
		}
		for want, theft := range map[string]Theft{
			"knows no node bb": {Without: []pki.Name{"bb"}},
			"this host is x":   {Without: []pki.Name{"x"}},
			"cannot both":      {Without: []pki.Name{"b"}, Stay: []string{"b"}},
		} {
			theft.Name, theft.Since = "k", s.safeUntil
			if _, _, err := c.plan(s.x, theft); !errors.Is(err, ErrTheft) || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: got %v, want %q", theft, err, want)
			}
		}

		kept := Theft{Name: "k", Since: s.safeUntil, Stay: []string{"b"}}
		s.wantCancelled(kept, "b ban=false by k: attack | []")
		s.wantPlan(s.x, kept, "a b x y | "+attackerEnds)
		s.wantHonestAlive("after the list", s.a, s.b, s.x, s.y)
		if m, _ := s.x.node.Holder("b"); !m.Keeper {
			t.Errorf("got %+v, want that b is a keeper", m)
		}
		s.wantCancelled(Theft{Name: "k", Since: s.safeUntil}, "b ban=false by k: attack | []")
	})
}

func TestPlanOffersOnlyValuesFromBeforeTheTheft(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		s.alice.setValue(s.a, "deploy", "v1")
		s.alice.setValue(s.a, "deploy", "v2")
		s.mallory.setValue(s.a, "proxy", "evil")
		time.Sleep(5 * time.Second)
		must(s.a.node.Revoke(t.Context(), RevocationRequest{Verb: VerbEvict, Name: "mallory", Client: true}))(t)
		since := time.Now()
		time.Sleep(time.Minute)
		s.alice.setValue(s.k, "deploy", "evil")
		s.alice.setValue(s.k, "extra", "evil")
		time.Sleep(5 * time.Second)
		_, plan, err := c.plan(s.x, Theft{Name: "k", Since: since})
		got := must(plan, err)(t).SafeValues
		if len(got) != 1 || got[0].Name != "deploy" || string(got[0].Text) != "v2" {
			t.Errorf("got the values %q, want only deploy=v2", got)
		}
	})
}

// describeSafeValues returns the values that a plan on h offers.
func (s *theft) describeSafeValues(h *host, since time.Time) (text string) {
	_, plan, err := s.plan(h, Theft{Name: "k", Since: since})
	for _, v := range must(plan, err)(s.t).SafeValues {
		text += fmt.Sprintf("%s=%s(%s) ", v.Name, v.Text, v.EvictedBy)
	}
	return text
}

func TestPlanOffersNoValueOfAnEvictedClient(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		evict := func(at *host, name string) {
			time.Sleep(5 * time.Second)
			must(at.node.Revoke(t.Context(), RevocationRequest{Verb: VerbEvict, Name: name, Client: true}))(t)
		}
		s.y.stop() // y learns of the evictions before it receives the values
		s.mallory.setValue(s.a, "by-name", "evil")
		s.mallory.setValue(s.a, "repeated", "v1")
		evict(s.a, "mallory")
		s.alice.setValue(s.a, "repeated", "v1")
		bob := c.client("bob", "event:*")
		bob.setValue(s.a, "by-token", "evil")
		token := must(rpcauth.NewVerifier(s.a.node.config.Trust).VerifyToken(bob.token, time.Now()))(t)
		evict(s.a, string(rpcauth.TokenName(token.IDText())))
		c.client("ci", "event:*").setValue(s.a, "doubtful", "evil")
		s.y.start().join(s.a)
		time.Sleep(30 * time.Second)

		since := time.Now()
		evict(s.k, "ci") // either the operator or the attacker has ordered this
		time.Sleep(5 * time.Second)
		for _, h := range []*host{s.x, s.y} {
			if got, want := s.describeSafeValues(h, since), "doubtful=evil(k) repeated=v1() "; got != want {
				t.Errorf("%s: got the values %q, want %q", h.name, got, want)
			}
		}
	})
}

// Before the list, the attacker has the issuing key of k, and the keys of the evicted host y and of host x.
func TestStolenKeeperCannotChangeThePlanThroughAStolenHost(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		s.a.revoke(VerbEvict, "y")
		time.Sleep(5 * time.Second)
		s.y.stop()
		c.issuedBy(s.issuers["k"], s.y)
		s.y.resetState()
		s.y.start().join(s.a)
		s.x.identity.Credential = s.forgeKeeperX(s.safeUntil).Credential
		s.a.node.revocations.Learn(s.signRevocation(s.x, evictionOf(s.b, 0)))
		time.Sleep(5 * time.Second)
		_, plan, err := c.plan(s.a, Theft{Name: "k", Since: s.safeUntil})
		got := describePlan(must(plan, err)(t))
		want := "a b x | " + attackerEnds + ", y: evicted by a"
		if got != want || !slices.Equal(plan.Undecided, []pki.Name{"b"}) {
			t.Errorf("got the plan %q with the undecided keepers %q, want %q with b", got, plan.Undecided, want)
		}
	})
}
