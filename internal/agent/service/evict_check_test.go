package service

import (
	"context"
	"fmt"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/evictions"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// listingProcess is a Process whose enrollments come from a function.
type listingProcess struct {
	fakeProcess
	list func() enrollments.List
}

func (p listingProcess) SyncEnrollments(context.Context, time.Duration) (enrollments.List, []string, error) {
	return p.list(), nil, nil
}

func (listingProcess) ImportIssued(context.Context) ([]enrollments.Key, error) { return nil, nil }

type runnerWithoutInvitations struct{ Runner }

func (runnerWithoutInvitations) Invitations() []link.Invitation { return nil }

// startListingKeeper returns the service of a keeper that has these enrollments.
func startListingKeeper(t *testing.T, list func() enrollments.List) *service {
	c := newTestClients(t)
	node := c.startKeeper()
	return New(Config{
		Node: node, Trust: c.trust, Context: t.Context(),
		Process: listingProcess{list: list}, Runner: runnerWithoutInvitations{},
		Evictions: evictions.Open(evictions.Config{Node: node, ListKeepers: func() []string { return nil }}),
	}).(*service)
}

// evictAlice evicts the client alice with her guests.
func evictAlice(t *testing.T, s *service) *secgossipv1.RevokeResponse {
	r := newTestEnrollments(t).newRevocation(secgossip.VerbEvict, "alice")
	r.isClient, r.withInvited = true, true
	s.askKeepersForEnrollments(r, s.fetchQuickly)
	answer, err := s.executeRevocationRequest(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

func newClientEntry(name, key string, issuedAt time.Time) enrollments.Enrollment {
	entry := newKeylessEntry(pki.KindClient, pki.Name(name), issuedAt.Add(-pki.Backdate).Unix())
	entry.Key, entry.End = keyOf(key), issuedAt.Add(24*time.Hour).Unix()
	return entry
}

func TestEvictionRepeatsWhileGuestsInvite(t *testing.T) {
	const total = 6
	past := time.Now().Add(-time.Hour)
	all := enrollments.List{newClientEntry("alice", "alice", past)}
	keeper := startListingKeeper(t, func() enrollments.List {
		if name, last := fmt.Sprint("guest-", len(all)), all[len(all)-1]; len(all) < total {
			guest := newClientEntry(name, name, past)
			guest.Inviter, guest.InviterKey = last.Name, last.Key[:]
			all = append(all, guest)
		}
		return all
	})
	answer := evictAlice(t, keeper)
	if got := len(answer.GetRevocations()); got != total || len(answer.GetCheck().GetSurvivors()) > 0 {
		t.Errorf("got %d revocations and the check %v, want %d and no survivor", got, answer.GetCheck(), total)
	}
}

func TestKeysWithoutRoomAreNamedAndDoNotProtectTheName(t *testing.T) {
	var all enrollments.List
	for i := range 1100 {
		all = append(all, newClientEntry("alice", fmt.Sprint(i), time.Now().Add(time.Hour)))
	}
	keeper := startListingKeeper(t, func() enrollments.List { return all })
	answer := evictAlice(t, keeper)
	if got := len(answer.GetCheck().GetSurvivors()); got != len(all) || len(answer.GetRevocations()) != 1 {
		t.Errorf("got %d survivors and %d revocations, want %d and 1", got, len(answer.GetRevocations()), len(all))
	}
	all = all[:3]
	if got := evictAlice(t, keeper).GetCheck().GetSurvivors(); len(got) > 0 || !all[0].IsRevoked(keeper.Trust) {
		t.Errorf("got the survivors %v after a repetition with room, want that all keys are revoked", got)
	}
}
