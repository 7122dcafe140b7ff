package secgossip

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
)

// reinstall starts a new host with the name of a former host. Keeper a issues it.
func (s *theft) reinstall(former *host) *host {
	former.crash()
	h := s.host("new-" + former.name)
	h.name, h.identity.Name = former.name, pki.Name(former.name)
	s.issuedBy(s.issuers["a"], h)
	h.start().join(s.a)
	return h
}

// The correction ends a further keeper, which changes the mark. The operator then repeats the correction.
func TestRepeatedCorrectionKeepsHostsFromAfterTheFirstList(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		theft := Theft{Name: "k", Since: s.safeUntil, Without: []pki.Name{"y"}}
		s.recoverFrom(s.x, theft)
		time.Sleep(10 * time.Second)
		reinstalled := []*host{s.reinstall(s.k), s.reinstall(s.y)}
		time.Sleep(10 * time.Second)

		theft.Without = append(theft.Without, "b")
		for _, when := range []string{"correction", "repetition"} {
			plan := s.recoverFrom(s.x, theft)
			time.Sleep(10 * time.Second)
			if len(plan.Stay) != 4 {
				t.Errorf("%s: got the plan %q, want that a, k, x and y stay", when, describePlan(plan))
			}
			for _, h := range reinstalled {
				if _, err := s.a.node.config.Trust.VerifyCredential(h.identity.Credential, time.Now()); err != nil {
					t.Errorf("%s: got %v, want that the new %s stays", when, err, h.name)
				}
			}
		}
	})
}

// The root key has retired keeper a, which made its eviction of keeper b invalid. Keeper k is stolen later.
func TestKeeperWhoseEvictionBecameInvalidStays(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		s.a.revoke(VerbEvict, "b")
		s.a.revoke(VerbEvict, "y")
		c.settle()
		known, order := ReadSavedState(s.x.state, c.trust(), time.Now()), RevocationRequest{Verb: VerbEvict, Name: "a"}
		signed, valid, err := known.RevokeByRoot(c.root, order, time.Now())
		if err != nil || !slices.Equal(valid, []string{"b"}) {
			t.Fatalf("got the valid keepers %q and %v, want b", valid, err)
		}
		s.x.node.revocations.Learn(signed)
		c.settle()

		plan := s.wantCancelled(Theft{Name: "k", Since: time.Now()}, "b ban=false by a: operator | [b]")
		stays := func(name pki.Name) bool {
			return slices.ContainsFunc(plan.Stay, func(one RecoveryIdentity) bool { return one.Name == name })
		}
		if !stays("b") || stays("y") || stays("a") {
			t.Errorf("got the plan %q, want that b stays, and that a and y stay out", describePlan(plan))
		}
	})
}

func TestEpochCountsAsExposedUntilAKeeperHasTheList(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		wantExposed := func(when string, want bool) {
			if _, got := s.x.node.Info()["keys"]["exposed"]; got != want {
				t.Errorf("%s: got exposed=%t, want %t", when, got, want)
			}
		}
		wantExposed("without a list", false)
		s.recoverFrom(s.x, Theft{Name: "k", Since: s.safeUntil})
		wantExposed("at the time of the list", true)
		time.Sleep(20 * time.Second)
		wantExposed("after the rotation", false)
	})
}

// Host b applies the eviction only after the keeper has stopped waiting for the installation of the new epoch.
func TestSlowHostIsConfirmedOrMissing(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		readyAt := time.Now().Add(time.Minute + epochs.RotateDeadline + 100*time.Millisecond)
		b.settings = func(config *Config) {
			config.ApplyRevocations = func(signed [][]byte) error {
				if len(signed) > 0 && time.Now().Before(readyAt) {
					return errors.New("no answer")
				}
				return nil
			}
		}
		a.start()
		b.start().join(a)
		time.Sleep(time.Until(readyAt) - epochs.RotateDeadline - 100*time.Millisecond)
		done := must(a.node.Revoke(t.Context(), RevocationRequest{Verb: VerbEvict, Client: true, Name: "alice"}))(t)
		if got := slices.Concat(done.Confirmed, done.Missing); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("got %q confirmed and %q missing, want a and b once", done.Confirmed, done.Missing)
		}
	})
}
