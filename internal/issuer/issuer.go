// Package issuer signs certificates on a keeper for hosts that ask its agent for them.
//
// It runs in the process of the agent that hears no network, and has the issuer's key
// there. It does not trust the process that passes requests on: a client has signed each
// invitation, and a host signs with the key of its invitation what it wants. So who breaks
// into the network process of a keeper cannot issue itself a certificate.
package issuer

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/internal/enroll"
	"github.com/secgossip/secgossip/internal/enrollments"
	"github.com/secgossip/secgossip/internal/issue"
	"github.com/secgossip/secgossip/internal/tokenlist"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// NodeLife is how long the certificate of an invited node lives, unless the invitation says
// otherwise.
const NodeLife = 30 * 24 * time.Hour

const (
	// MaxInvitations is how many invitations a host can come with at once. For each of them, the keeper
	// computes one more MAC when a stranger connects.
	MaxInvitations = 64
	// maxUsed is how many more are remembered that were used, until their time is over: they must not be taken in
	// again. So a whole cluster can enroll within ten minutes.
	maxUsed = 4096
)

var (
	// ErrBanned says that no member would accept what was to be issued.
	ErrBanned = errors.New("banned")
	// ErrFull says that too many invitations are alive.
	ErrFull = errors.New("too many invitations at once")
)

// Issuer is the issuer of a keeper. It is safe for concurrent use.
type Issuer struct {
	authority      *pki.Authority
	verifier       *rpcauth.Verifier
	file           invitationFile
	issuedTokens   tokenlist.Folder // tokens
	enrollmentBook *enrollments.Book
	now            func() time.Time

	mu     sync.Mutex     // not held while the disk is at work
	book   invitationBook // with changes that are not on disk yet
	onDisk invitationBook
	writer writer

	pendingUses map[[32]byte]pendingUse // by the signing keys of hosts
	loadErr     error                   // why invitations of an earlier run were not read
}

// invitationBook is what the issuer remembers.
type invitationBook struct {
	open []invitation // hosts can come with them
	used []usedInvitation
}

// usedInvitation is one that no host can come with any more.
type usedInvitation struct {
	_    struct{} `cbor:",toarray"`
	Host []byte
	Ends int64 // seconds since 1970
}

// invitation is one that is alive, as it is on disk.
type invitation struct {
	Kind   pki.Kind        `cbor:"1,keyasint"`
	Name   pki.Name        `cbor:"2,keyasint"`
	Grants []rpcauth.Grant `cbor:"3,keyasint,omitempty"`
	Life   time.Duration   `cbor:"4,keyasint,omitempty"`
	Ends   int64           `cbor:"5,keyasint"` // seconds since 1970
	Knock  [32]byte        `cbor:"6,keyasint"`
	Keeper [32]byte        `cbor:"7,keyasint"`
	Host   []byte          `cbor:"8,keyasint"`

	// Order is what the client has signed, until the invitation is used. An invitation from an earlier version has no
	// order.
	Order      []byte `cbor:"13,keyasint,omitempty"`
	MayReplace bool   `cbor:"14,keyasint,omitempty"` // the client may evict the host that has the name

	Inviter pki.Name `cbor:"15,keyasint,omitempty"` // the client

	// Of an invitation for several hosts: see shared.go. Name is empty.
	Hosts int             `cbor:"16,keyasint,omitempty"`
	Names string          `cbor:"17,keyasint,omitempty"`
	Uses  []invitationUse `cbor:"18,keyasint,omitempty"`

	Mark []byte `cbor:"19,keyasint,omitempty"` // see listMark

	// Of the host that has used it.
	UsedAt    int64    `cbor:"9,keyasint,omitempty"` // seconds since 1970; 0: nobody has
	Signing   [32]byte `cbor:"10,keyasint"`
	Agreement [32]byte `cbor:"11,keyasint"`
	Answer    []byte   `cbor:"12,keyasint,omitempty"` // an enroll.Answer
}

// New returns an issuer that keeps its invitations in the file at path, and the tokens that it has
// issued in a folder beside it. by signs, and its trust must know who was revoked.
func New(by *pki.Authority, path string, now func() time.Time) *Issuer {
	i := &Issuer{
		authority: by, verifier: rpcauth.NewVerifier(by.Trust()), file: invitationFile{path, by.Trust().Cluster(), disk.Write},
		issuedTokens: tokenlist.Folder(filepath.Join(filepath.Dir(path), "issued")), now: now, pendingUses: make(map[[32]byte]pendingUse),
	}
	i.writer = newWriter(&i.mu)
	i.book, i.loadErr = i.file.read()
	i.book.closeUsed() // earlier versions have them among the others
	i.onDisk = i.book
	var lost error
	i.enrollmentBook, lost = enrollments.Open(filepath.Join(filepath.Dir(path), "enrollments"), by.Trust().Cluster())
	i.loadErr = errors.Join(i.loadErr, lost)
	issued, _ := i.issuedTokens.List(now()) // an earlier version did not record the clients of these tokens
	var clients []enrollments.Enrollment
	for _, token := range issued {
		clients = append(clients, enrollments.FromToken(token))
	}
	i.enrollmentBook.Add(now(), clients...)
	return i
}

// Destroy wipes the issuer's key. Signing is an error afterwards.
func (i *Issuer) Destroy() {
	if key, ok := i.authority.Signer().(interface{ Destroy() }); ok {
		key.Destroy()
	}
}

// LoadError returns why the invitations of an earlier run cannot be used; nil if they can.
func (i *Issuer) LoadError() error { return i.loadErr }

// Invite verifies and stores an invitation that a client has signed. It replaces an unused invitation for the same name.
func (i *Issuer) Invite(raw []byte) error {
	now, mark := i.now(), i.listMark()
	order, err := i.verifier.VerifyInvitation(raw, now)
	if err != nil {
		return err
	}
	if err := checkEnd(order, now); err != nil {
		return err
	}
	if order.Hosts == 0 {
		if err := i.checkNotBanned(order.Kind, order.Name, order.Host, now); err != nil {
			return err
		}
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	next := invitationBook{
		slices.DeleteFunc(slices.Clone(i.book.open), func(old invitation) bool {
			return old.isInvitationExpired(now) || order.Hosts == 0 && old.UsedAt == 0 && old.Kind == order.Kind && old.Name == order.Name
		}),
		slices.DeleteFunc(slices.Clone(i.book.used), func(old usedInvitation) bool {
			return old.Ends <= now.Add(-pki.Tolerance).Unix() // the clock may be set back
		}),
	}
	if next.has(order.Host) {
		return fmt.Errorf("invitation of %q: %w: it was used already", order.Name, rpcauth.ErrExpired)
	}
	next.open = append(next.open, invitation{
		Kind: order.Kind, Name: order.Name, Grants: order.Grants, Life: order.Life, Ends: order.Ends.Unix(),
		Knock: order.Knock, Keeper: order.Keeper, Host: order.Host,
		Order: raw, MayReplace: order.MayReplace(now), Hosts: order.Hosts, Names: order.Names, Inviter: order.Token.Subject, Mark: mark,
	})
	if next.closeUsed(); len(next.open) > MaxInvitations || len(next.used) > maxUsed {
		return fmt.Errorf("%w: %d are alive", ErrFull, len(next.open)-1)
	}
	return i.saveLocked(next)
}

// listMark returns the mark of the trust lists, or nil if there is no list. An invitation ends if the mark changes.
func (i *Issuer) listMark() []byte {
	if mark := i.authority.Trust().ListMark(); mark != (pki.ListMark{}) {
		return mark[:]
	}
	return nil
}

// checkEnd refuses an invitation that lasts too long. One for a client always has the usual life.
func checkEnd(order *rpcauth.Invitation, now time.Time) error {
	most := enroll.MaxLife
	if order.Kind == pki.KindClient {
		most = enroll.Life
	}
	switch {
	case order.Ends.After(now.Add(most + pki.Tolerance)):
		return fmt.Errorf("invitation of %q: %w: it is valid until %s, and %s is the most", order.Name, rpcauth.ErrNotYetValid,
			order.Ends.Format(time.RFC3339), most)
	case order.Ends.After(order.Token.NotAfter.Add(enroll.Life)): // the usual ones may end with their client
		return fmt.Errorf("client %q, which invites, ends before the invitation, at %s", order.Token.Subject, order.Token.NotAfter.Format(time.RFC3339))
	}
	return nil
}

// has reports whether an invitation is known by its key.
func (b *invitationBook) has(host []byte) bool {
	return slices.ContainsFunc(b.open, func(old invitation) bool { return slices.Equal(old.Host, host) }) ||
		slices.ContainsFunc(b.used, func(old usedInvitation) bool { return slices.Equal(old.Host, host) })
}

// closeUsed closes the oldest of the invitations that were used, until no more than MaxInvitations are open.
// Before that, a host that has used one and did not receive the answer gets it again.
func (b *invitationBook) closeUsed() {
	tooMany := len(b.open) - MaxInvitations
	b.open = slices.DeleteFunc(b.open, func(one invitation) bool {
		if !one.isUsed() || tooMany <= 0 && (len(one.Answer) > 0 || one.Hosts > 0) {
			return false
		}
		tooMany--
		b.used = append(b.used, usedInvitation{Host: one.Host, Ends: one.Ends})
		return true
	})
}

func (i *Issuer) checkNotBanned(kind pki.Kind, name pki.Name, key []byte, now time.Time) error {
	if err := i.authority.Trust().CheckRevoked(kind, name, key, now.Add(-pki.Backdate)); err != nil {
		return fmt.Errorf("%s %q is %w: no member would let it in", kind, name, ErrBanned)
	}
	return nil
}

// isUsed reports whether no further host can come with an invitation.
func (v *invitation) isUsed() bool { return v.UsedAt != 0 || v.Hosts > 0 && len(v.Uses) >= v.Hosts }

// isInvitationExpired reports whether the time of an invitation is over.
func (v *invitation) isInvitationExpired(now time.Time) bool { return now.Unix() >= v.Ends }

func (v *invitation) verifier() enroll.Verifier {
	return enroll.Verifier{PreambleKey: v.Knock, KeeperKey: v.Keeper, HostKey: v.Host}
}

// OpenInvitation is what the network process must know of an invitation.
type OpenInvitation struct {
	enroll.Verifier
	Kind pki.Kind
	Name string
	Ends time.Time

	MayReplace bool // the client that invites may evict the host that has the name

	Hosts    int    // how many it is for, if for several; Name is the glob that their names fit
	UseCount int    // how many hosts have used it
	Inviter  string // the client that invites; empty if an earlier version has taken it in

	Mark pki.ListMark // of the trust list under which it was made
}

// IsClient reports whether the invitation is for a client and not for a node.
func (g *OpenInvitation) IsClient() bool { return g.Kind == pki.KindClient }

// OpenInvitations returns the invitations that are alive, MaxInvitations at most.
func (i *Issuer) OpenInvitations() (all []OpenInvitation) {
	now := i.now()
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, one := range i.onDisk.open {
		if !one.isInvitationExpired(now) {
			guest := OpenInvitation{
				Verifier: one.verifier(), Kind: one.Kind, Name: string(one.Name), Ends: time.Unix(one.Ends, 0).UTC(),
				MayReplace: one.MayReplace, Hosts: one.Hosts, UseCount: len(one.Uses), Inviter: string(one.Inviter),
			}
			copy(guest.Mark[:], one.Mark)
			if one.Hosts > 0 {
				guest.Name = one.Names
			} else if one.UsedAt != 0 {
				guest.UseCount = 1
			}
			all = append(all, guest)
		}
	}
	return all
}

// Enroll answers the request of a host with an invitation. That the host has used it is on
// disk before the answer is returned. The same keys get the same answer again. An error
// with an answer is for the log, one without an answer says that the request is invalid.
// inUse says who has the name of the invitation now, if another member has: then nobody gets
// a certificate for it.
func (i *Issuer) Enroll(raw []byte, inUse string) (*enroll.Answer, error) {
	request, err := enroll.ParseRequest(raw)
	if err != nil {
		return nil, err
	}
	answer, name, err := i.answerRequest(request, inUse, i.now())
	if err == nil {
		err = i.enrollmentBook.Save()
	}
	if err == nil && len(answer.Token) > 0 {
		err = i.issuedTokens.Add(answer.Token)
	}
	i.endUse(request.Signing, err)
	if errors.Is(err, errUnknownInvitation) {
		return nil, err
	}
	if err != nil {
		refusal := enroll.NotNow
		if errors.Is(err, pki.ErrRevoked) || errors.Is(err, pki.ErrNotListed) {
			refusal = enroll.Ended
		}
		return &enroll.Answer{Refusal: refusal, Detail: enroll.Detail(err)}, fmt.Errorf("invitation of %q: %w", name, err)
	}
	return answer, nil
}

func (i *Issuer) answerRequest(request *enroll.Request, inUse string, now time.Time) (*enroll.Answer, pki.Name, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	at := slices.IndexFunc(i.book.open, func(one invitation) bool { return request.Verify(one.verifier(), i.authority.Trust().Cluster()) == nil })
	if at < 0 {
		return nil, "", errUnknownInvitation
	}
	if one := i.book.open[at]; !slices.Equal(one.Mark, i.listMark()) {
		return nil, cmp.Or(one.Name, request.Name), fmt.Errorf("it was made before a theft, and was %w", pki.ErrNotListed)
	}
	if i.book.open[at].Hosts > 0 {
		answer, err := i.answerSharedLocked(at, request, inUse, now)
		return answer, request.Name, err
	}
	name := i.book.open[at].Name
	answer, err := i.answerLocked(at, request, inUse, now)
	return answer, name, err
}

func (i *Issuer) answerLocked(at int, request *enroll.Request, inUse string, now time.Time) (*enroll.Answer, error) {
	one := i.book.open[at]
	switch {
	case one.isInvitationExpired(now):
		return &enroll.Answer{Refusal: enroll.Ended}, nil
	case one.UsedAt == 0 && inUse != "":
		return &enroll.Answer{Refusal: enroll.Taken, Detail: inUse}, nil
	case one.UsedAt == 0:
	case request.Signing == one.Signing && request.Agreement == one.Agreement:
		answer, err := enroll.ParseAnswer(one.Answer)
		return answer, errors.Join(err, i.awaitDiskLocked())
	default:
		return &enroll.Answer{Refusal: enroll.Used, Detail: "at " + time.Unix(one.UsedAt, 0).UTC().Format("15:04:05 UTC")}, nil
	}
	by, err := i.inviter(one, now)
	if err != nil {
		return nil, err
	}
	answer, err := i.issueForInvitation(one, by, request, now)
	if errors.Is(err, ErrBanned) || errors.Is(err, errNameTaken) {
		return &enroll.Answer{Refusal: enroll.Taken, Detail: enroll.Detail(err)}, nil
	}
	if err != nil {
		return nil, err
	}
	if one.Answer, err = answer.Append(nil); err != nil {
		return nil, err
	}
	one.UsedAt, one.Signing, one.Agreement, one.Order = now.Unix(), request.Signing, request.Agreement, nil
	who := i.recordEnrollment(enrollments.Enrollment{Kind: one.Kind, Name: one.Name, Key: request.Signing, Grants: one.Grants}, answer.Chain, by, now)
	return answer, i.useLocked(at, one, who)
}

// inviter returns the token of the client that invites; nil for an invitation from an earlier version. Threat K15: the
// client may have been revoked since.
func (i *Issuer) inviter(one invitation, now time.Time) (*rpcauth.Token, error) {
	if len(one.Order) == 0 {
		return nil, nil
	}
	order, err := i.verifyOrder(one, now)
	if err != nil {
		return nil, err
	}
	return order.Token, nil
}

// verifyOrder returns what the client has signed, unless the client or the invitation was revoked since.
func (i *Issuer) verifyOrder(one invitation, now time.Time) (*rpcauth.Invitation, error) {
	order, err := i.verifier.VerifyInvitation(one.Order, now)
	if err != nil {
		return nil, err
	}
	if err := i.authority.Trust().CheckRevoked(pki.KindClient, rpcauth.InvitationName(one.Host), nil, time.Unix(0, 0)); err != nil {
		return nil, fmt.Errorf("the invitation itself is %w", err)
	}
	return order, nil
}

var (
	errUnknownInvitation = errors.New("request: made with no invitation that is known here")
	errNodeOnly          = errors.New("the invitation is for a node, and this host asks for a client")
)

// issueForInvitation issues the identity that an invitation promises, for the keys of a request. by is the client that
// invites, or nil if it is unknown.
func (i *Issuer) issueForInvitation(one invitation, by *rpcauth.Token, request *enroll.Request, now time.Time) (*enroll.Answer, error) {
	key := request.Signing[:]
	if err := i.checkNotBanned(one.Kind, one.Name, key, now); err != nil {
		return nil, err
	}
	if one.Kind == pki.KindClient {
		if err := i.checkClientName(one.Name, key, now); err != nil {
			return nil, err
		}
		// A client with an explicit life is not renewed, and invites no client that lasts longer.
		client := rpcauth.TokenRequest{Subject: one.Name, Key: key, Grants: one.Grants, Life: one.Life, Final: one.Life != 0}
		if by != nil && by.IsFinal() {
			client.Life, client.Final = min(cmp.Or(one.Life, pki.ClientLife), by.NotAfter.Sub(now)), true
		}
		return i.answerOrder(issue.Client{TokenRequest: client, Inviter: by}, now)
	}
	if request.Agreement == [32]byte{} {
		return nil, errNodeOnly
	}
	node := pki.NodeRequest{Name: one.Name, SigningKey: key, AgreementKey: request.Agreement, Life: cmp.Or(one.Life, NodeLife)}
	return i.answerOrder(issue.Node{NodeRequest: node, Inviter: by}, now)
}

// answerOrder issues an identity and returns it as the answer to a host.
func (i *Issuer) answerOrder(order issue.Order, now time.Time) (*enroll.Answer, error) {
	identity, err := issue.Issue(i.authority, order, now)
	return &enroll.Answer{Chain: identity.Chain, Credential: identity.Credential, Token: identity.Token}, err
}
