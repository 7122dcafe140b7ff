// Package authority signs all identities of a cluster: nodes, clients and the issuing keys of keepers.
//
// An [Order] is a request to sign an identity. Commands and agents pass each order to [Issue], so the rules of
// trust lists apply on every path. A trust list is the root key's statement of the members that stay after a theft.
// The list invalidates the identities that the attacker may have created. The caller authorizes the order and
// stores the result.
package authority

import (
	"fmt"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// Identity is the result of an order.
type Identity struct {
	// Chain holds DER certificates. A node or client gets its own certificate, followed by the certificate of the
	// issuing key, if any. An IssuingKey order gets one certificate for each year.
	Chain [][]byte

	Credential []byte // only for a node
	Token      []byte // only for a client
}

// Order is a Node, Client, IssuingKey, NodeRenewal, ClientRenewal or RestrictedToken.
type Order interface {
	signIdentity(by *pki.Authority, now time.Time) (Identity, error)

	// checkBasis checks the identities on which the order relies: the inviter and the former identity. It
	// returns an error if either is revoked or invalidated by a trust list.
	checkBasis(trust *pki.Trust) error
}

// Issue signs the identity that an order requests. The authority's Trust must hold the trust lists and revocations
// of this host. Issue checks the signer, the inviter and the former identity. The error wraps pki.ErrRevoked for a
// revocation, and pki.ErrNotListed if a trust list has invalidated one of them.
func Issue(by *pki.Authority, order Order, now time.Time) (Identity, error) {
	identity, err := order.signIdentity(by, now)
	// The checks must run after signing. A new identity contains the pki.ListMark of the current trust list, and
	// hosts accept identities with that mark. If the checks ran first, a list could arrive between the checks and
	// the signing. An identity that the list should invalidate would then get the mark and stay valid.
	if refusal := by.CheckListed(); refusal != nil {
		return Identity{}, refusal
	}
	if refusal := order.checkBasis(by.Trust()); refusal != nil {
		return Identity{}, refusal
	}
	return identity, err
}

// checkNode returns an error if a node is revoked, or a trust list has invalidated it. It accepts nil.
func checkNode(trust *pki.Trust, node *pki.Credential) error {
	if node == nil {
		return nil
	}
	if err := trust.CheckIssuance(node.Issuance()); err != nil {
		return fmt.Errorf("host %q was %w", node.Name, err)
	}
	return nil
}

// checkToken returns an error if a token is revoked, or a trust list has invalidated it. It accepts nil.
func checkToken(trust *pki.Trust, token *rpcauth.Token) error {
	if token == nil {
		return nil
	}
	if err := token.CheckRevoked(trust); err != nil {
		return fmt.Errorf("token %s of client %q is %w", token.IDText(), token.Subject, err)
	}
	return nil
}
