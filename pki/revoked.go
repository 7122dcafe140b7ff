package pki

import (
	"crypto/ed25519"
	"crypto/x509"
	"slices"
	"time"
)

// Issuance holds the fields of a verified certificate, credential or token that a revocation check needs.
type Issuance struct {
	Kind      Kind
	Name      Name
	Key       ed25519.PublicKey // nil checks only the name
	NotBefore time.Time
	Signer    [16]byte // id of the key that signed it; zero if unknown
	Mark      ListMark // identifies the trust lists that the signer had
	Token     Name     // pseudo name for revoking this single token; empty unless it is a token

	// Further fields of a node, for the trust list check. At most one of the two is set.
	credential *Credential
	claim      *nodeClaim
}

// Issuance returns the argument of Trust.CheckIssuance for a verified credential.
func (c *Credential) Issuance() Issuance {
	return Issuance{
		Kind: c.Kind, Name: c.Name, Key: c.SigningKey,
		NotBefore: c.NotBefore, Signer: c.signer, Mark: c.trustListMark(),
		credential: c,
	}
}

// chainIssuance returns the Issuance of a verified certificate chain without its root.
func (t *Trust) chainIssuance(chain []*x509.Certificate, id Identity) Issuance {
	claim := t.chainClaim(chain, id)
	i := Issuance{
		Kind: id.Kind, Name: id.Name, Key: id.Key, NotBefore: claim.notBefore, Signer: claim.signer, Mark: claim.mark,
	}
	if id.Kind == KindNode {
		i.claim = &claim
	}
	return i
}

// CheckIssuance checks whether a verified identity is revoked now. It returns ErrRevoked after an eviction or a ban of
// its name, key or token. Otherwise it returns ErrNotListed if a trust list has invalidated the identity.
//
// Call it at each use of an identity, because the result can change at any time. It verifies no signature. It
// ignores the expiry, because a cluster value stays valid after the client that set it has expired.
func (t *Trust) CheckIssuance(i Issuance) error {
	if err := t.CheckRevoked(i.Kind, i.Name, i.Key, i.NotBefore); err != nil {
		return err
	}
	if i.Token != "" && t.CheckRevoked(KindClient, i.Token, nil, i.NotBefore) != nil {
		return ErrRevoked
	}
	var err error
	switch {
	case i.credential != nil:
		err = t.CheckListed(i.credential)
	case i.claim != nil:
		_, err = t.checkNodeList(*i.claim)
	default:
		_, err = t.CheckList(i.Kind, i.Name, i.Key, i.Signer, i.Mark)
	}
	return err
}

// CombinedTrustList returns the nodes that are on all current trust lists, and the keys that any of them has
// invalidated. Use it only for display.
func (t *Trust) CombinedTrustList() TrustList {
	lists := t.storedLists()
	return TrustList{Nodes: slices.Clone(lists.nodes), Ended: slices.Clone(lists.endedKeys)}
}
