package authority

import (
	"crypto/ed25519"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// errNotRenewable is returned for the renewal of a client that was issued for a limited time.
var errNotRenewable = errors.New(
	"the token is not renewable, because it was issued for a shorter time than the certificate")

// Node is an Order for the certificate and credential of a node.
type Node struct {
	pki.NodeRequest
	Inviter          *rpcauth.Token  // the client that invited the node, if any
	FormerCredential *pki.Credential // the node's current credential if the order changes its roles; otherwise nil
}

func (n Node) signIdentity(by *pki.Authority, now time.Time) (Identity, error) {
	return nodeIdentity(by.Node(n.NodeRequest, now))
}

func (n Node) checkBasis(trust *pki.Trust) error {
	return errors.Join(checkToken(trust, n.Inviter), checkNode(trust, n.FormerCredential))
}

// NodeRenewal is an Order that extends the expiry of a verified node. The name, keys, roles and NotBefore
// stay the same.
type NodeRenewal struct{ FormerCredential *pki.Credential }

func (r NodeRenewal) signIdentity(by *pki.Authority, now time.Time) (Identity, error) {
	return nodeIdentity(by.RenewNode(r.FormerCredential, now))
}

// checkBasis checks only the revocations. pki.Authority.RenewNode checks the trust lists itself, after it has signed.
func (r NodeRenewal) checkBasis(trust *pki.Trust) error {
	if err := trust.CheckIssuance(r.FormerCredential.Issuance()); errors.Is(err, pki.ErrRevoked) {
		return fmt.Errorf("host %q was %w", r.FormerCredential.Name, err)
	}
	return nil
}

// Client is an Order for the certificate and token of a client.
type Client struct {
	rpcauth.TokenRequest
	Inviter *rpcauth.Token // the client that invited this client, if any
}

func (c Client) signIdentity(by *pki.Authority, now time.Time) (Identity, error) {
	issued, err := by.Client(pki.ClientRequest{Name: c.Subject, SigningKey: c.Key, Life: c.Life}, now)
	if err != nil {
		return Identity{}, err
	}
	_, token, err := rpcauth.Mint(by, c.TokenRequest, now)
	return Identity{Chain: issued.Chain, Token: token}, err
}

func (c Client) checkBasis(trust *pki.Trust) error { return checkToken(trust, c.Inviter) }

// ClientRenewal is an Order that extends the expiry of a verified client. The name, key, grants and NotBefore
// stay the same. A token that expires before its certificate is never extended. It is only signed again if its
// signer was revoked.
type ClientRenewal struct {
	Certificate *x509.Certificate
	Token       *rpcauth.Token
}

func (r ClientRenewal) signIdentity(by *pki.Authority, now time.Time) (Identity, error) {
	renew, life := by.RenewClient, pki.TermOf(r.Certificate).Life
	// If the certificate's signer is no longer trusted, an attacker may have chosen the certificate's
	// lifetime. So the new token must not last longer than the old token.
	if by.Trust().SignerRevoked([16]byte(r.Certificate.AuthorityKeyId)) {
		life = min(life, r.Token.NotAfter.Sub(r.Token.NotBefore))
	}
	if r.Token.IsFinal() || r.Token.NotAfter.Before(r.Certificate.NotAfter) {
		if !r.Token.SignerRevoked(by.Trust()) {
			return Identity{}, errNotRenewable
		}
		// The client keeps its expiry, but needs a signer that all hosts accept.
		renew, life = by.ReplaceClient, r.Token.NotAfter.Sub(now)
	}
	issued, err := renew(r.Certificate, now)
	if err != nil {
		return Identity{}, err
	}
	token, err := rpcauth.Renew(by, r.Token, life, now)
	return Identity{Chain: issued.Chain, Token: token}, err
}

func (r ClientRenewal) checkBasis(trust *pki.Trust) error { return checkToken(trust, r.Token) }

// LifeOfReplacement returns the lifetime of a token that replaces former. A final (not renewable) token keeps its
// expiry. Other tokens get the full lifetime, because a token that expires before its certificate is never renewed.
func LifeOfReplacement(former *rpcauth.Token, now time.Time) time.Duration {
	if former.IsFinal() {
		return former.NotAfter.Sub(now) + time.Second // Mint shortens a final token by one second
	}
	return min(former.NotAfter.Sub(former.NotBefore)-pki.Backdate, pki.ClientLife)
}

// RestrictedToken is an Order that replaces the token of a client with a token that has fewer grants.
type RestrictedToken struct {
	FormerToken *rpcauth.Token
	Grants      []rpcauth.Grant
}

func (t RestrictedToken) signIdentity(by *pki.Authority, now time.Time) (Identity, error) {
	request := rpcauth.TokenRequest{
		Subject: t.FormerToken.Subject, Key: t.FormerToken.Key,
		Grants: t.Grants, Life: LifeOfReplacement(t.FormerToken, now), Final: t.FormerToken.IsFinal(),
	}
	_, token, err := rpcauth.Mint(by, request, now)
	return Identity{Token: token}, err
}

func (t RestrictedToken) checkBasis(trust *pki.Trust) error { return checkToken(trust, t.FormerToken) }

// IssuingKey is an Order for the certificates of a keeper's issuing key. It yields one certificate for each year
// until the root certificate expires.
type IssuingKey struct {
	Name            pki.Name
	Key             ed25519.PublicKey
	FormerAuthority *pki.Authority // for a renewal, instead of Name and Key
}

func (k IssuingKey) signIdentity(root *pki.Authority, now time.Time) (Identity, error) {
	var first *x509.Certificate
	if k.FormerAuthority != nil {
		first = k.FormerAuthority.Certificate(now)
	} else if der, err := root.Issuer(k.Name, k.Key, now); err != nil {
		return Identity{}, err
	} else if first, err = x509.ParseCertificate(der); err != nil {
		return Identity{}, err
	}
	years, err := root.IssuerYears(first, now)
	return Identity{Chain: years}, err
}

func (k IssuingKey) checkBasis(*pki.Trust) error {
	if k.FormerAuthority == nil {
		return nil
	}
	return k.FormerAuthority.CheckListed()
}

func nodeIdentity(issued *pki.Issued, err error) (Identity, error) {
	if err != nil {
		return Identity{}, err
	}
	return Identity{Chain: issued.Chain, Credential: issued.Credential}, nil
}
