package issuer

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/enrollments"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// errNameTaken says that another client has the name of an invitation.
var errNameTaken = errors.New("the name is taken")

// recordEnrollment adds the holder of a new certificate to the list of enrollments, and returns the entry. by is the client
// that invites, or nil if it is unknown.
func (i *Issuer) recordEnrollment(who enrollments.Enrollment, chain [][]byte, by *rpcauth.Token, now time.Time) enrollments.Enrollment {
	cert, err := x509.ParseCertificate(chain[0])
	if err != nil {
		return who // this issuer has just signed it
	}
	who.Begin, who.End, who.FirstBegin = cert.NotBefore.Unix(), cert.NotAfter.Unix(), cert.NotBefore.Unix()
	if by != nil {
		who.Inviter, who.InviterKey = by.Subject, by.Key
	}
	i.enrollmentBook.Add(now, who)
	return who
}

// pendingUse is the use of an invitation by a host that has no answer yet.
type pendingUse struct {
	previousState invitation // before the use
	enrollment    enrollments.Enrollment
}

// useLocked records that a host has used the invitation at a position, which changes to one. After an error nothing has
// changed. After success Enroll ends the pending use.
func (i *Issuer) useLocked(at int, one invitation, who enrollments.Enrollment) error {
	former := i.book.open[at]
	next := i.book
	next.open = slices.Clone(next.open)
	next.open[at] = one
	if err := i.saveLocked(next); err != nil {
		i.enrollmentBook.Remove(who)
		return err
	}
	i.pendingUses[who.Key] = pendingUse{former, who}
	return nil
}

// endUse ends the pending use of an invitation. If the host gets no certificate, the invitation and the name are free
// again, because the next try of the host has other keys.
func (i *Issuer) endUse(key [32]byte, failure error) {
	i.mu.Lock()
	made, isPending := i.pendingUses[key]
	delete(i.pendingUses, key)
	if isPending && failure != nil {
		i.enrollmentBook.Remove(made.enrollment)
		if err := i.saveLocked(i.book.withoutUse(made)); err != nil {
			// The disk is still full. The state in memory counts until the next start.
			i.book, i.onDisk = i.book.withoutUse(made), i.onDisk.withoutUse(made)
		}
	}
	i.mu.Unlock()
	if failure != nil {
		_ = i.enrollmentBook.Save() // the next successful call also writes the removal
	}
}

// withoutUse returns the book as if a host had not used its invitation.
func (b invitationBook) withoutUse(made pendingUse) invitationBook {
	b.open = slices.Clone(b.open)
	for at, one := range b.open {
		switch {
		case !slices.Equal(one.Host, made.previousState.Host):
		case one.Hosts > 0:
			b.open[at].Uses = slices.DeleteFunc(slices.Clone(one.Uses), func(by invitationUse) bool { return by.Key == made.enrollment.Key })
		default:
			b.open[at] = made.previousState
		}
	}
	return b
}

// checkClientName refuses a name for a client that another one has: log and handlers of all hosts know clients by name.
func (i *Issuer) checkClientName(name pki.Name, key []byte, now time.Time) error {
	if holder := i.enrollmentBook.All().Holder(name, i.authority.Trust(), now); holder != nil && holder.Key != [32]byte(key) {
		return fmt.Errorf("%w: %s", errNameTaken, holder.NameTakenReason())
	}
	return nil
}

// Exchange takes in the list of another keeper, and clients that commands have issued on this host. It returns the list
// of this keeper.
func (i *Issuer) Exchange(theirs []byte, byCommands []*rpcauth.Token) ([]byte, error) {
	more, err := enrollments.Parse(theirs)
	if err != nil {
		return nil, err
	}
	for _, token := range byCommands {
		one := enrollments.FromToken(token)
		one.ByCommand = true
		more = append(more, one)
	}
	i.enrollmentBook.Add(i.now(), more...)
	if err := i.enrollmentBook.Save(); err != nil {
		return nil, err
	}
	return i.enrollmentBook.All().Encode()
}
