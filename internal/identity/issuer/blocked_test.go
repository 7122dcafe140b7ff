package issuer

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// These tests follow "A keeper refuses all invitations" in docs/reference/evict.md.

func TestClosedInvitationsBlockUntilTheirFileIsRemoved(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	l.enroll(i, l.request(l.invite(i, rpcauth.Invitation{Kind: pki.KindNode, Name: "kept"})), "")
	open := l.invite(i, rpcauth.Invitation{Kind: pki.KindNode, Name: "lost"})
	book := i.book
	used := usedInvitation{Host: make([]byte, 32), Ends: l.now.Add(enroll.MaxLife).Unix()}
	book.usedInvitations = slices.Repeat([]usedInvitation{used}, maxUsedInvitations)
	book.openInvitations = slices.Repeat(book.openInvitations, MaxInvitations/2)
	i.mu.Lock()
	err := i.saveLocked(book)
	i.mu.Unlock()
	if err != nil {
		t.Fatal(err)
	}

	i = l.wantInvitationAfterRemoval(l.path, ErrFull)
	if i.book.hasHostKey(open.HostKey) || len(i.enrollmentBook.All().FindByName(pki.KindNode, "kept")) != 1 {
		t.Errorf("got %+v and %s, want the enrollments without the earlier invitations",
			i.book, l.describeEnrollments(i))
	}
}

// A stolen keeper chooses the dates of its entries, so they can lie after the trust list that ends this keeper.
func TestEnrollmentsOfAStolenKeeperBlockUntilTheirFileIsRemoved(t *testing.T) {
	l := newLab(t, "admin")
	begin := l.now.Add(23 * time.Hour).Unix()
	var sent enrollments.List
	for n := range 9700 {
		sent = append(sent, enrollments.Enrollment{
			Kind: pki.KindClient, Name: pki.Name(fmt.Sprintf("job-%036d", n)), Key: [32]byte{1},
			FirstBegin: begin, Begin: begin, End: begin + 1e9,
		})
	}
	raw, err := sent.Merge().Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.start().ExchangeEnrollments(raw); err != nil {
		t.Fatal(err)
	}
	l.addList(l.signList(pki.TrustList{}))
	l.token = l.mint("admin")
	l.wantInvitationAfterRemoval(filepath.Join(filepath.Dir(l.path), "enrollments"), errListFull)
}

// wantInvitationAfterRemoval checks that a restarted keeper refuses an invitation, but enrolls a host without the file.
func (l *lab) wantInvitationAfterRemoval(file string, refusal error) *Issuer {
	l.t.Helper()
	order := rpcauth.Invitation{Kind: pki.KindNode, Name: "new"}
	_, raw := l.sign(order)
	if err := l.start().Invite(raw); !errors.Is(err, refusal) {
		l.t.Fatalf("with the file: got %v, want %v", err, refusal)
	}
	if err := os.Remove(file); err != nil {
		l.t.Fatal(err)
	}
	i := l.start()
	if answer := l.enroll(i, l.request(l.invite(i, order)), ""); answer.Refusal != enroll.Granted {
		l.t.Errorf("without the file: got %+v, want an enrollment", answer)
	}
	return i
}
