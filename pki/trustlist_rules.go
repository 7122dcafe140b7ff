package pki

import (
	"crypto/ed25519"
	"crypto/x509"
	"fmt"

	"github.com/secgossip/secgossip/internal/cose"
)

// ErrNotListed is returned for an identity that a trust list has invalidated. It wraps ErrSignerRevoked.
var ErrNotListed = fmt.Errorf("ended by the trust list of the cluster%.0w", ErrSignerRevoked)

// CheckList returns ErrNotListed if a trust list has invalidated an identity. isListed reports whether all lists
// name the identity. If isListed is false and err is nil, the caller must check the signer, as without a
// trust list.
func (t *Trust) CheckList(
	kind Kind, name Name, key ed25519.PublicKey, signer cose.KeyID, mark ListMark,
) (isListed bool, err error) {
	lists := t.storedLists()
	switch {
	case len(lists.lists) == 0:
		return false, nil
	case hasEntry(lists.endedKeys, KeyEntry(key)):
		return false, ErrNotListed
	case kind == KindNode && hasEntry(lists.nodes, NodeEntry(name, key)):
		return true, nil
	case mark != lists.mark, hasEntry(lists.endedKeys, ListEntry(signer)):
		return false, ErrNotListed
	}
	return false, nil
}

// CheckListed returns ErrNotListed if a trust list has invalidated a verified credential. It also returns
// that error if a revoked node evades its revocation with an issue time that a stolen key may have forged.
func (t *Trust) CheckListed(c *Credential) error {
	_, err := t.checkCredentialList(c)
	return err
}

func (t *Trust) checkCredentialList(c *Credential) (isListed bool, err error) {
	if c.Kind != KindNode || t.ListMark() == (ListMark{}) {
		return t.CheckList(c.Kind, c.Name, c.SigningKey, c.signer, c.trustListMark())
	}
	return t.checkNodeList(t.credentialClaim(c))
}

// CheckMember returns ErrRevoked or ErrNotListed if a node whose certificate was verified is not a member any more.
func (t *Trust) CheckMember(leaf *x509.Certificate) error {
	id, err := IdentityOf(leaf, t.name)
	if err != nil {
		return err
	}
	return t.CheckIssuance(t.chainIssuance([]*x509.Certificate{leaf}, id))
}

// HasEnded reports whether a trust list has invalidated an issuing key or the key of a node.
func (t *Trust) HasEnded(key ed25519.PublicKey) bool { return t.isKeyInvalidated(cose.KeyIDOf(key)) }

func (t *Trust) isKeyInvalidated(key cose.KeyID) bool {
	return hasEntry(t.storedLists().endedKeys, ListEntry(key))
}

// IsMarked reports whether the signer of a credential knew the present trust list. It is true if there is no list.
func (t *Trust) IsMarked(c *Credential) bool {
	mark := t.ListMark()
	return mark == ListMark{} || mark == c.trustListMark()
}

// CountsEviction reports whether evictions that a keeper signs with this credential are valid. If there is a trust
// list, the credential must have been signed under that list. Before the keeper had the list, it may have obeyed a
// client that an attacker issued with a stolen keeper key.
func (t *Trust) CountsEviction(keeper *Credential) bool {
	// Do not use CheckListed, which reads the revocations. This result decides which revocations are valid.
	_, err := t.CheckList(keeper.Kind, keeper.Name, keeper.SigningKey, keeper.signer, keeper.trustListMark())
	return err == nil && t.IsMarked(keeper) && !t.isKeyInvalidated(keeper.signer)
}

// IsRootKey reports whether a key id is that of a root key of the cluster, also of a replaced root key.
func (t *Trust) IsRootKey(id cose.KeyID) bool { return t.rootsNow().findRoot(id[:]) >= 0 }
