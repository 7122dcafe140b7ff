// Package issue signs all identities of a cluster: nodes, clients and the issuing keys of keepers.
//
// Commands and agents pass an [Order] to [Issue], so the rules of trust lists apply on every path. A trust
// list is the root key's statement of the members that stay after a theft. The caller authorizes the order
// and stores the result.
package issue

import (
	"fmt"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// Identity is the result of an order.
type Identity struct {
	Chain      [][]byte // DER: a certificate and that of its issuing key; for an issuing key, one certificate for each year
	Credential []byte   // only for a node
	Token      []byte   // only for a client
}

// Order is a Node, Client, IssuingKey, NodeRenewal, ClientRenewal or Narrowing.
type Order interface {
	sign(by *pki.Authority, now time.Time) (Identity, error)

	// checkBasis returns an error if the identity that justifies the order was revoked or ended.
	checkBasis(trust *pki.Trust) error
}

// Issue signs an order. The Trust of by must hold the trust lists and revocations of this host. If the
// signer, the inviter or the former identity was ended or revoked, the error wraps pki.ErrNotListed or
// pki.ErrRevoked.
func Issue(by *pki.Authority, order Order, now time.Time) (Identity, error) {
	identity, err := order.sign(by, now)
	// The checks must run after signing. Otherwise a list that arrives in between would give its mark to an
	// ended identity.
	if refusal := by.CheckListed(); refusal != nil {
		return Identity{}, refusal
	}
	if refusal := order.checkBasis(by.Trust()); refusal != nil {
		return Identity{}, refusal
	}
	return identity, err
}

// checkNode returns an error if a node was revoked or ended. It accepts nil.
func checkNode(trust *pki.Trust, node *pki.Credential) error {
	if node == nil {
		return nil
	}
	err := trust.CheckRevoked(node.Kind, node.Name, node.SigningKey, node.NotBefore)
	if err == nil {
		err = trust.CheckListed(node)
	}
	if err != nil {
		return fmt.Errorf("node %q was %w", node.Name, err)
	}
	return nil
}

// checkToken returns an error if a token was revoked or ended. It accepts nil.
func checkToken(trust *pki.Trust, token *rpcauth.Token) error {
	if token == nil {
		return nil
	}
	if err := token.CheckRevoked(trust); err != nil {
		return fmt.Errorf("token %s of client %q is %w", token.IDText(), token.Subject, err)
	}
	return nil
}
