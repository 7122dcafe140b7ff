package issuer

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/enroll"
	"github.com/secgossip/secgossip/internal/enrollments"
	"github.com/secgossip/secgossip/pki"
)

// invitationUse is that of an invitation for several hosts by one of them.
type invitationUse struct {
	_    struct{} `cbor:",toarray"`
	Name pki.Name
	Key  [32]byte // its signing key
	At   int64    // seconds since 1970
}

// nameReservationTime is how long the name of a host that has enrolled is taken before any member has seen that host. It
// enrolls and starts its agent by one command, as a rule.
const nameReservationTime = time.Hour

// answerSharedLocked answers a request made with an invitation for several hosts. The same host gets a new certificate
// when it asks again, and counts once.
func (i *Issuer) answerSharedLocked(at int, request *enroll.Request, inUse string, now time.Time) (*enroll.Answer, error) {
	one := i.book.open[at]
	if one.isInvitationExpired(now) {
		return &enroll.Answer{Refusal: enroll.Ended}, nil
	}
	order, err := i.verifyOrder(one, now)
	if err != nil {
		return nil, err
	}
	// Threat N21: a host that was evicted still has the line, and would return by another name.
	for _, by := range one.Uses {
		if i.authority.Trust().CheckRevoked(pki.KindNode, by.Name, by.Key[:], time.Unix(by.At, 0).Add(-pki.Backdate)) != nil {
			return &enroll.Answer{Refusal: enroll.Ended, Detail: fmt.Sprintf("%s, which came by it, was evicted", by.Name)}, nil
		}
	}
	isRetry := slices.ContainsFunc(one.Uses, func(by invitationUse) bool { return by.Key == request.Signing && by.Name == request.Name })
	switch {
	case isRetry:
	case request.Name == "" || !order.Fits(request.Name):
		return &enroll.Answer{Refusal: enroll.Unfit, Detail: fmt.Sprintf("%s is not %s", request.Name, one.Names)}, nil
	case inUse != "":
		return &enroll.Answer{Refusal: enroll.Taken, Detail: inUse}, nil
	case one.isUsed():
		return &enroll.Answer{Refusal: enroll.Full, Detail: fmt.Sprintf("%d", one.Hosts)}, nil
	}
	if other := i.findRecentEnrollment(request, now); other != nil {
		return &enroll.Answer{Refusal: enroll.Taken, Detail: fmt.Sprintf("another host called %s has enrolled at %s", other.Name, other.EnrolledAt().Format("15:04:05 UTC"))}, nil
	}
	one.Name = request.Name
	answer, err := i.issueForInvitation(one, order.Token, request, now)
	if errors.Is(err, ErrBanned) {
		return &enroll.Answer{Refusal: enroll.Taken, Detail: enroll.Detail(err)}, nil
	}
	if err != nil {
		return nil, err
	}
	if !isRetry {
		one.Name = ""
		one.Uses = append(slices.Clone(one.Uses), invitationUse{Name: request.Name, Key: request.Signing, At: now.Unix()})
		// Another host may ask for this name while the file is written.
		who := i.recordEnrollment(enrollments.Enrollment{Kind: pki.KindNode, Name: request.Name, Key: request.Signing}, answer.Chain, order.Token, now)
		err = i.useLocked(at, one, who)
	} else {
		err = i.awaitDiskLocked()
	}
	return answer, err
}

// findRecentEnrollment returns another host that has enrolled with the name of a request so recently that members may not know it.
func (i *Issuer) findRecentEnrollment(request *enroll.Request, now time.Time) *enrollments.Enrollment {
	for _, one := range i.enrollmentBook.All().FindByName(pki.KindNode, request.Name) {
		if one.Key != request.Signing && one.IsUsable(i.authority.Trust(), now) && now.Sub(one.EnrolledAt()) < nameReservationTime {
			return &one
		}
	}
	return nil
}
