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

// evictAlice evicts the client alice with her guests at a keeper that has these enrollments.
func evictAlice(t *testing.T, list func() enrollments.List) *secgossipv1.RevokeResponse {
	c := newTestClients(t)
	node := c.startKeeper()
	s := New(Config{
		Node: node, Trust: c.trust, Context: t.Context(),
		Process: listingProcess{list: list}, Runner: runnerWithoutInvitations{},
		Evictions: evictions.Open(evictions.Config{Node: node, ListKeepers: func() []string { return nil }}),
	}).(*service)
	r := newTestEnrollments(t).newRevocation(secgossip.VerbEvict, "alice")
	r.isClient, r.withInvited = true, true
	s.askKeepersForEnrollments(r, s.fetchQuickly)
	answer, err := s.revokeTarget(t.Context(), r)
	c.failOnError(err)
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
	answer := evictAlice(t, func() enrollments.List {
		if name, last := fmt.Sprint("guest-", len(all)), all[len(all)-1]; len(all) < total {
			guest := newClientEntry(name, name, past)
			guest.Inviter, guest.InviterKey = last.Name, last.Key[:]
			all = append(all, guest)
		}
		return all
	})
	if got := len(answer.GetRevocations()); got != total || len(answer.GetCheck().GetSurvivors()) > 0 {
		t.Errorf("got %d revocations and the check %v, want %d and no survivor", got, answer.GetCheck(), total)
	}
}

func TestKeysWithoutRoomAreNamedAndDoNotProtectTheName(t *testing.T) {
	var all enrollments.List
	for i := range 1100 {
		all = append(all, newClientEntry("alice", fmt.Sprint(i), time.Now().Add(time.Hour)))
	}
	answer := evictAlice(t, func() enrollments.List { return all })
	if got := len(answer.GetCheck().GetSurvivors()); got != len(all) || len(answer.GetRevocations()) != 1 {
		t.Errorf("got %d survivors and %d revocations, want %d and 1", got, len(answer.GetRevocations()), len(all))
	}
}
