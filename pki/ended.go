package pki

import (
	"crypto/ed25519"
	"crypto/x509"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
)

// A signing key has "ended" if a trust list has invalidated it, its keeper was revoked, or its root key was
// replaced. A node on the trust list stays a member even if an ended key signed its identity.
//
// The list confirms only the node's name and key. This file decides whether to also trust the issue time and
// the role in such an identity. Otherwise an attacker with an ended key and the key of a listed node could
// forge both. A later issue time would undo the node's eviction, and a role would make the node a keeper.
// Protocol 3.13.

// nodeClaim holds the signed content of a node's certificate or credential.
type nodeClaim struct {
	name                Name
	key                 ed25519.PublicKey
	notBefore, notAfter time.Time
	roles               []Role // empty for a certificate
	mark                ListMark
	signer              cose.KeyID
	issuer              *x509.Certificate // certificate of the signer; nil for a root key or an unknown issuer
}

func (t *Trust) credentialClaim(c *Credential) nodeClaim {
	return nodeClaim{
		c.Name, c.SigningKey, c.NotBefore, c.NotAfter, c.Roles, c.trustListMark(), c.signer, t.issuer(c.signer),
	}
}

// chainClaim returns the claim of a verified chain. If the chain has only the leaf, it uses the stored issuer.
func (t *Trust) chainClaim(chain []*x509.Certificate, id Identity) nodeClaim {
	leaf := chain[0]
	signer := cose.KeyID(leaf.AuthorityKeyId)
	claim := nodeClaim{id.Name, id.Key, leaf.NotBefore, leaf.NotAfter, nil, trustListMarkOf(leaf), signer, nil}
	if len(chain) > 1 {
		claim.issuer = chain[1]
	} else {
		claim.issuer = t.issuer(signer)
	}
	return claim
}

// checkNodeList is CheckList for a node. It also returns ErrNotListed for a listed node that is revoked
// according to countedBegin, but not according to its own, possibly forged, NotBefore.
func (t *Trust) checkNodeList(n nodeClaim) (isListed bool, err error) {
	isListed, err = t.CheckList(KindNode, n.name, n.key, n.signer, n.mark)
	if isListed && t.CheckRevoked(KindNode, n.name, n.key, t.countedBegin(n)) != nil &&
		t.CheckRevoked(KindNode, n.name, n.key, n.notBefore) == nil {
		return false, ErrNotListed
	}
	return isListed, err
}

// isGenuine reports whether an attacker cannot have forged a claim. That is the case if its signer has not
// ended, or if this host accepted the claim before the signer ended. It is always false if a trust list has
// invalidated the signer, because that key may have been stolen before the host accepted the claim.
func (t *Trust) isGenuine(n nodeClaim) bool {
	if t.isKeyInvalidated(n.signer) {
		return false
	}
	return t.checkSignerTrusted(n.signer, n.issuer) == nil || t.hasAccepted(KindNode, n)
}

// countedBegin returns the NotBefore to use in revocation checks. That is the claim's NotBefore if it can be trusted.
// Otherwise it is the start of the cluster, so that every revocation of the node's name or key applies.
func (t *Trust) countedBegin(n nodeClaim) time.Time {
	earliest, isGenuine := t.rootsNow().list[0].cert().NotBefore, t.isGenuine(n)
	// A revoked node key becomes valid again only with a genuine identity that was signed under the current
	// trust list. An older identity is not enough, because an honest keeper may have copied a forged
	// NotBefore in a renewal.
	isNew := isGenuine && n.mark == t.ListMark()
	isKeyRevoked := !isNew && t.CheckRevoked(KindNode, "", n.key, earliest) != nil
	if isKeyRevoked || !isGenuine && !t.precedesSignerEnd(n) {
		return earliest
	}
	return n.notBefore
}

// precedesSignerEnd reports whether the claimed issue time is before the signer ended, in any of the three ways.
func (t *Trust) precedesSignerEnd(n nodeClaim) bool {
	issued, root := n.notBefore.Add(Backdate), n.signer[:]
	if t.isKeyInvalidated(n.signer) && issued.After(t.MarkedSince()) {
		return false
	}
	if n.issuer != nil {
		root = n.issuer.AuthorityKeyId
		// An eviction applies to all earlier issue times, so appliesAt shows whether the claim precedes the
		// eviction. A ban applies to all times and does not show when the key ended. So the claim of a banned
		// keeper fails, unless the check above has already compared it with the time of a trust list.
		appliesAt := func(begin time.Time) bool {
			return t.CheckRevoked(KindNode, Name(n.issuer.Subject.CommonName), nil, begin) != nil
		}
		isBanned := !t.isKeyInvalidated(n.signer) && appliesAt(n.notAfter.Add(RootLife))
		if t.isKeeperRevoked(n.issuer) && (isBanned || !appliesAt(n.notBefore)) {
			return false
		}
	}
	known := t.rootsNow()
	return !known.isRootKeyReplaced(root) || !issued.After(known.list[known.findRoot(root)].retirement.NotAfter)
}

// IsKeeper reports whether a verified credential belongs to a keeper. If there is a trust list, the keeper
// role alone is not enough, because an attacker may have signed it. If a root key signed the credential, the
// signature must predate any end of that key. The same holds for the node's own issuing key. With any issuing
// key as the signer, it is also enough that [Trust.HasIssuingKey] is true for the node.
func (t *Trust) IsKeeper(c *Credential) bool {
	if c.Kind != KindNode || !c.HasRole(RoleKeeper) {
		return false
	}
	if t.ListMark() == (ListMark{}) {
		return true
	}
	claim := t.credentialClaim(c)
	if t.IsByRoot(c) {
		return t.isGenuine(claim)
	}
	isByOwnIssuer := claim.issuer != nil && claim.issuer.Subject.CommonName == string(c.Name)
	return isByOwnIssuer && t.isGenuine(claim) || t.HasIssuingKey(c.Name)
}

// HasIssuingKey reports whether the named keeper has an issuing key that is still trusted to sign new identities.
func (t *Trust) HasIssuingKey(keeper Name) bool {
	t.mu.RLock()
	issuers := slices.Clone(t.issuers)
	t.mu.RUnlock()
	return slices.ContainsFunc(issuers, func(issuer *x509.Certificate) bool {
		id := cose.KeyID(issuer.SubjectKeyId)
		return issuer.Subject.CommonName == string(keeper) && !t.isKeyInvalidated(id) &&
			t.checkSignerTrusted(id, issuer) == nil
	})
}

// renewableContent returns the content that a renewal may copy from a node's former credential. It resets an issue time
// or a role that an attacker may have forged, because the new signature would make that value trusted.
func (a *Authority) renewableContent(former *Credential) Credential {
	content, claim := *former, a.trust.credentialClaim(former)
	if a.trust.ListMark() == (ListMark{}) || a.trust.isGenuine(claim) {
		return content
	}
	content.NotBefore = a.trust.countedBegin(claim)
	if !a.isOwnNode(former) && !a.trust.IsKeeper(former) {
		content.Roles = nil
	}
	return content
}
