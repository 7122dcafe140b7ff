package issuer

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/pki"
)

// `pki list` and `evict --with-invited` read this list. A keeper must refuse a client before it omits a valid client.
func TestListIsCompleteOrPartial(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	l.enroll(i, l.request(l.invite(i, clientOf("spare"))), "")
	open := l.invite(i, clientOf("late"))
	begin, trust := l.now.Unix(), i.authority.Trust()
	fill := func(from, to int) {
		var more enrollments.List
		for n := from; n < to; n++ {
			more = append(more, enrollments.Enrollment{
				Kind: pki.KindClient, Name: pki.Name(fmt.Sprintf("job-%036d", n)), Key: [32]byte{1},
				FirstBegin: begin, Begin: begin, End: begin + 1e8,
			})
		}
		i.addEnrollments(l.now, more...)
	}
	fill(0, 9500) // about 100 bytes each
	if _, err := i.Enroll(l.request(open), ""); !errors.Is(err, errListFull) {
		t.Errorf("got %v, want %v", err, errListFull)
	}
	if all := i.enrollmentBook.All(); all.Holder("spare", trust, l.now) == nil || all.IsPartial(trust, l.now) {
		t.Error("the nearly full list omits the valid client spare, or is partial")
	}
	fill(9500, 11000)
	trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
		return strings.HasPrefix(string(name), "job-")
	})
	if answer := l.enroll(i, l.request(open), ""); answer.Refusal != enroll.Granted {
		t.Errorf("after evictions: got the refusal %q, want room", answer.Detail)
	}
	if !l.start().enrollmentBook.All().IsPartial(trust, l.now) {
		t.Error("after an overflow, evictions and a restart, the list is complete, want partial")
	}
}

// A trust list ends a stolen keeper. The entries that this keeper has sent must not outlast it.
func TestEntriesOfAStolenKeeperEndWithTheTrustList(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	begin := l.now.AddDate(50, 0, 0).Unix()
	entry := enrollments.Enrollment{
		Kind: pki.KindClient, Name: "alice", FirstBegin: begin, Begin: begin, End: begin + 9,
	}
	sent := enrollments.List{entry}
	for n := range 20000 {
		entry.Name, entry.End = pki.Name(fmt.Sprint("job-", n)), begin+1
		sent = append(sent, entry)
	}
	raw, err := sent.Merge().Encode()
	if err != nil {
		t.Fatal(err)
	}
	_, _ = i.ExchangeEnrollments(raw) // a refusal is right too
	l.addList(l.signList(pki.TrustList{}))
	l.token, i = l.mint("admin"), l.start()
	if answer := l.enroll(i, l.request(l.invite(i, clientOf("alice"))), ""); answer.Refusal != enroll.Granted {
		t.Errorf("alice cannot be invited again: %s", answer.Detail)
	}
	l.enroll(i, l.request(l.invite(i, clientOf("bob"))), "")
	if !strings.Contains(l.describeEnrollments(i), "bob by") {
		t.Error("the list omits a client that was invited after the trust list")
	}
}
