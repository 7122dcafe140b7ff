package rpcauth

import (
	"crypto"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
)

// invitationLabel is the domain separation label of invitation signatures.
const invitationLabel = "secgossip/1 invite"

// Invitation is a verified invitation: a client's signed request that a keeper issue an identity to a new
// host or client. The three keys are derived from a secret. The keeper never receives that secret, and the
// enrolling host proves that it has the secret.
type Invitation struct {
	Kind   pki.Kind
	Name   pki.Name      // empty in an invitation for several hosts
	Grants []Grant       // grants of an invited client
	Life   time.Duration // lifetime of the certificate; 0 means the default
	Ends   time.Time     // expiry of the invitation

	Knock  [32]byte          // authenticates the connection preamble of the host
	Keeper [32]byte          // key with which the keeper authenticates itself to the host
	Host   ed25519.PublicKey // verifies the proof of the host

	// Hosts and Names describe an invitation for several hosts. Each host chooses a name that matches the
	// glob Names.
	Hosts int // maximum number of hosts; 0 means one host called Name
	Names string

	Token *Token // token of the inviting client; shared, do not modify
}

// MaxHosts is the maximum number of hosts for one invitation. The keeper stores the key of each host.
const MaxHosts = 1000

// InvitationLife is the default time until an invitation expires.
const InvitationLife = 10 * time.Minute

// MayReplace reports whether the invited host may replace an absent member of the same name. The inviting client needs
// NodeEvict. Threat N21: a long-lived or shared invitation leaks more easily, so it can only add hosts.
func (i *Invitation) MayReplace(now time.Time) bool {
	lasts := i.Hosts > 0 || i.Ends.After(now.Add(InvitationLife+pki.Tolerance))
	return !lasts && i.Token.Require(Grant(NodeEvict)) == nil
}

// Fits reports whether name matches the glob of an invitation for several hosts.
func (i *Invitation) Fits(name pki.Name) bool { return globCovers(i.Names, string(name)) }

// InvitationName returns the pseudo client name under which a keeper revokes the invitation with this host key.
func InvitationName(host ed25519.PublicKey) pki.Name {
	digest := sha256.Sum256(host)
	return pki.Name(invitationPrefix + hex.EncodeToString(digest[:6]))
}

const invitationPrefix = "invitation."

// IsInvitation reports whether name has the prefix of the names that InvitationName returns.
func IsInvitation(name string) bool { return strings.HasPrefix(name, invitationPrefix) }

type invitationBody struct {
	Kind   uint8    `cbor:"1,keyasint"`
	Name   string   `cbor:"2,keyasint"`
	Grants []Grant  `cbor:"3,keyasint,omitempty"`
	Life   uint64   `cbor:"4,keyasint,omitempty"` // seconds
	Ends   uint64   `cbor:"5,keyasint"`           // milliseconds since 1970
	Knock  [32]byte `cbor:"6,keyasint"`
	Keeper [32]byte `cbor:"7,keyasint"`
	Host   []byte   `cbor:"8,keyasint"`
	Token  []byte   `cbor:"9,keyasint"`
	Hosts  uint32   `cbor:"10,keyasint,omitempty"`
	Names  string   `cbor:"11,keyasint,omitempty"`
}

// SignInvitation signs an invitation with the client's key. It ignores i.Token.
func SignInvitation(key crypto.Signer, rawToken []byte, cluster pki.ClusterID, i Invitation) ([]byte, error) {
	if err := checkTokenBoundToKey(key, rawToken); err != nil {
		return nil, err
	}
	body := invitationBody{
		Kind: uint8(i.Kind), Name: string(i.Name), Grants: i.Grants,
		Life: uint64(i.Life / time.Second), Ends: uint64(i.Ends.UnixMilli()),
		Knock: i.Knock, Keeper: i.Keeper, Host: i.Host, Token: rawToken,
		Hosts: uint32(i.Hosts), Names: i.Names,
	}
	if err := body.checkInvitation(); err != nil {
		return nil, err
	}
	return cose.SignBody(key, cose.Context(invitationLabel, cluster), body)
}

// VerifyInvitation returns the invitation in raw if a client of this cluster signed it, may invite, and the
// invitation has not expired. EnrollMint allows inviting nodes and clients, TokenMint only clients. The
// inviting client must itself have every grant in the invitation. The errors are those of VerifyEvent.
func (v *Verifier) VerifyInvitation(raw []byte, now time.Time) (*Invitation, error) {
	var body invitationBody
	m, err := parseSigned("invitation", MaxEventSize, raw, &body, body.checkInvitation)
	if err != nil {
		return nil, err
	}
	token, err := v.verifyClientSignature(m, cose.Context(invitationLabel, v.trust.Cluster()), body.Token, now)
	if err != nil {
		return nil, fmt.Errorf("invitation: %w", err)
	}
	ends := fromMillis(body.Ends)
	if !now.Before(ends) {
		return nil, fmt.Errorf("invitation of %q: valid until %s: %w; the clock of the agent shows %s",
			body.Name, ends.Format(time.RFC3339), ErrExpired, now.UTC().Format(time.RFC3339))
	}
	invites := Grant(EnrollMint)
	if pki.Kind(body.Kind) == pki.KindClient && anyAllows(token.Grants, Grant(TokenMint)) {
		invites = Grant(TokenMint)
	}
	for _, need := range append([]Grant{invites}, body.Grants...) {
		if err := token.Require(need); err != nil {
			return nil, err
		}
	}
	return &Invitation{
		Kind: pki.Kind(body.Kind), Name: pki.Name(body.Name), Grants: body.Grants,
		Life: time.Duration(body.Life) * time.Second, Ends: ends,
		Knock: body.Knock, Keeper: body.Keeper, Host: body.Host, Token: token,
		Hosts: int(body.Hosts), Names: body.Names,
	}, nil
}

// checkInvitation returns an error if the body is malformed.
func (b *invitationBody) checkInvitation() error {
	if err := b.checkNameOrGlob(); err != nil {
		return err
	}
	if b.Life != 0 && (b.Life < uint64(pki.MinLife/time.Second) || b.Life > uint64(pki.RootLife/time.Second)) {
		return fmt.Errorf("a lifetime of %d seconds: %d to %d are allowed",
			b.Life, pki.MinLife/time.Second, pki.RootLife/time.Second)
	}
	if len(b.Host) != ed25519.PublicKeySize || b.Ends > maxUnixMillis {
		return errors.New("a key or a time is invalid")
	}
	switch pki.Kind(b.Kind) {
	case pki.KindNode:
		if len(b.Grants) > 0 {
			return errors.New("a host has no grants")
		}
		return nil
	case pki.KindClient:
		return checkGrants(b.Grants)
	}
	return fmt.Errorf("unknown %s", pki.Kind(b.Kind))
}

// checkNameOrGlob checks that the invitation is either for one name, or for several nodes with a glob.
// Clients cannot share an invitation.
func (b *invitationBody) checkNameOrGlob() error {
	if b.Hosts == 0 && b.Names == "" {
		_, err := pki.ParseName(b.Name)
		return err
	}
	if b.Name != "" || pki.Kind(b.Kind) != pki.KindNode || b.Hosts == 0 ||
		b.Hosts > MaxHosts || len(b.Names) > maxGrantSize {
		return fmt.Errorf("an invitation is for one name, or for 1 to %d hosts", MaxHosts)
	}
	return checkGlob(b.Names)
}
