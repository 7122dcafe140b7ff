package health

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/ledger"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// ShutOut is the error of a node that the others do not accept as a member. It wraps
// pki.ErrRevoked, pki.ErrNotListed, pki.ErrExpired, pki.ErrNotYetValid, ErrReplaced or ErrNotLetIn.
type ShutOut struct {
	message, next string
	cause         error
}

func (s *ShutOut) Error() string { return s.message }
func (s *ShutOut) Unwrap() error { return s.cause }

// Hint is the next step, for the operator.
func (s *ShutOut) Hint() string {
	text, _ := shell.ReadStep(s.next)
	return text
}

// Step is Hint with the hosts of its commands, as package shell has them.
func (s *ShutOut) Step() string { return s.next }

// causeText returns the cause, for the operator.
func (s *ShutOut) causeText() string {
	switch {
	case errors.Is(s.cause, pki.ErrRevoked):
		return "a keeper revoked the identity of this host"
	case errors.Is(s.cause, pki.ErrNotListed):
		return "a keeper was stolen, and the root key has signed a list of the hosts that stay"
	case errors.Is(s.cause, pki.ErrExpired):
		return "this host was off, or reached no keeper, when its certificate was to be renewed"
	case errors.Is(s.cause, pki.ErrNotYetValid):
		return "the clock of this host is behind"
	case errors.Is(s.cause, ErrReplaced):
		return "somebody made an identity of the same name for another host"
	}
	return "a keeper revoked this identity, or made another of its name"
}

var (
	// ErrReplaced says that the name of this node was issued again, and that another host uses
	// it.
	ErrReplaced = errors.New("issued anew")
	// ErrRefused says that members do not let this node in, without saying why.
	ErrRefused = errors.New("not let in")
)

// ShutOut returns why the other members do not accept this node, or nil if no reason is known. A reason needs proof: a
// signed revocation, a trust list, or the record of the node that has the name now. If all members close the connections
// without a reason, the error reports only that.
func (m *Monitor) ShutOut() *ShutOut {
	standing := m.config.Transport.Standing()
	if s := m.findRevoked(standing.Dismissed || isRefusedByAll(standing)); s != nil {
		return s
	}
	if s := UnlistedError(m.config.Trust, m.OwnCredential()); s != nil {
		return s
	}
	if s := validityError(m.OwnCredential(), m.config.Now()); s != nil {
		return s
	}
	if by := m.replacement.currentHolder(standing.LetIn); by != nil && m.config.Trust.CheckListed(by.Credential) == nil {
		return &ShutOut{
			message: fmt.Sprintf("the name %s was issued anew at %s, and the host at %s uses it: this one is not a member any more",
				by.Name, minuteText(issuedAt(by.Credential)), by.Record.Endpoints[0]),
			next:  "if that host replaces this one, stop this agent; to keep both, enroll this one under another name: `keeper: secgossip invite NAME` on a keeper, and `secgossip enroll` here once this home is moved away",
			cause: ErrReplaced,
		}
	}
	if isRefusedByAll(standing) || standing.Dismissed && standing.LetIn.IsZero() {
		return m.refusalError(standing)
	}
	return nil
}

func (m *Monitor) findRevoked(refused bool) *ShutOut {
	own := m.OwnCredential()
	return RevocationError(m.config.Revocations.About(own.Name, own.SigningKey), own, refused)
}

// RevocationError says which of the revocations about a node, the latest last, holds against it; nil if
// none does. A ban that is older than the node's credential was probably lifted before that was
// issued, and the first member that the node meets knows: it counts only if one has refused the
// node.
func RevocationError(about []*ledger.Revocation, own *pki.Credential, refused bool) *ShutOut {
	issued := issuedAt(own)
	all := slices.DeleteFunc(about, func(one *ledger.Revocation) bool {
		return !issued.Before(one.Before) || !refused && one.Issued.Before(issued)
	})
	if len(all) == 0 {
		return nil
	}
	one, done, unban := all[len(all)-1], "revoked", ""
	switch one.Verb {
	case wire.VerbEvict:
		done = "evicted"
	case wire.VerbBan:
		done, unban = "banned", fmt.Sprintf("`keeper: secgossip unban %s` lifts the ban; then ", one.Name)
	}
	return &ShutOut{
		message: fmt.Sprintf("this node was %s by keeper %s at %s (%s)", done, one.Keeper, minuteText(one.Issued), printableReason(one.Reason)),
		next:    unban + reenrollHint(own),
		cause:   pki.ErrRevoked,
	}
}

// printableReason is a keeper's text, for a line of ours.
func printableReason(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
}

// validityError compares the life of this node's certificate with its clock.
func validityError(own *pki.Credential, now time.Time) *ShutOut {
	switch err := pki.CheckTime(own.NotBefore, own.NotAfter, now); {
	case errors.Is(err, pki.ErrExpired):
		return &ShutOut{
			message: fmt.Sprintf("the certificate of this node has expired, at %s", minuteText(own.NotAfter)),
			next:    fmt.Sprintf("let it reach a member: until %s a keeper renews it; after that, %s", minuteText(own.NotAfter.Add(pki.ReturnTime)), reenrollHint(own)), cause: err,
		}
	case errors.Is(err, pki.ErrNotYetValid):
		return &ShutOut{
			message: fmt.Sprintf("the certificate of this node is valid from %s, and the clock of this host shows %s", minuteText(own.NotBefore), minuteText(now)),
			next:    "set the clock of this host", cause: err,
		}
	}
	return nil
}

// Members of the first release close connections without a word, and so does one that is busy, or
// that stops. So it takes refusals by any members, for refusedFor and refusedOften times, while
// nobody lets this node in. If nobody has since its start, one that says why is enough.
const (
	minRefusalTime = 10 * time.Second
	minRefusals    = 3
)

func isRefusedByAll(s transport.Standing) bool {
	return s.Refusals >= minRefusals && s.Refused.Sub(s.RefusedSince) >= minRefusalTime
}

// refusalError is said when nobody lets this node in.
func (m *Monitor) refusalError(s transport.Standing) *ShutOut {
	if own := m.OwnCredential(); m.config.Trust.IssuerRevoked(own) {
		return &ShutOut{
			message: fmt.Sprintf("the keeper that issued this node was revoked, and members that had not met the node before refuse it, the last one was %s", s.By),
			next:    "let it reach a keeper, which renews its certificate within a minute; or " + reenrollHint(own),
			cause:   ErrRefused,
		}
	}
	return &ShutOut{
		message: fmt.Sprintf("members close the connections of this node when they see its certificate, the last one was %s: "+
			"it was probably evicted, or its name was issued anew", s.By),
		next: fmt.Sprintf("at another host, `other: secgossip evict --list` and `other: secgossip members --name %s` tell which; for a new identity, %s",
			m.config.Name, reenrollHint(m.OwnCredential())),
		cause: ErrRefused,
	}
}
