package pki

import (
	"crypto/ed25519"
	"crypto/x509"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
)

// A signing key ends if a trust list invalidates it, if its keeper is revoked, or if its root key is replaced. A node
// on the trust list stays a member anyway. The list names only the node's name and key, so this file decides whether
// the time of issue and the role count. Otherwise an attacker who has an ended key and the key of one listed node
// could undo the eviction of that node, or make it a keeper. Protocol 3.13.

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

// checkNodeList is CheckList for a node. It also refuses a listed node that escapes its revocation only by a time of
// issue that does not count.
func (t *Trust) checkNodeList(n nodeClaim) (isListed bool, err error) {
	isListed, err = t.CheckList(KindNode, n.name, n.key, n.signer, n.mark)
	if isListed && t.CheckRevoked(KindNode, n.name, n.key, t.countedBegin(n)) != nil &&
		t.CheckRevoked(KindNode, n.name, n.key, n.notBefore) == nil {
		return false, ErrNotListed
	}
	return isListed, err
}

// isGenuine reports whether the signer of a claim has not ended, or this host had accepted the claim before that end.
// A key that a trust list has invalidated was stolen, so an earlier acceptance proves nothing.
func (t *Trust) isGenuine(n nodeClaim) bool {
	if t.isKeyInvalidated(n.signer) {
		return false
	}
	return t.checkSignerTrusted(n.signer, n.issuer) == nil || t.hasAccepted(KindNode, n)
}

// countedBegin returns the NotBefore of a claim if it counts, and otherwise the begin of the cluster. Every
// revocation of the node's name or key applies to that earliest time.
func (t *Trust) countedBegin(n nodeClaim) time.Time {
	earliest, isGenuine := t.rootsNow().list[0].cert().NotBefore, t.isGenuine(n)
	// A revoked key returns only with a genuine identity from after the list. Before the list, an honest keeper may
	// have renewed a time in the future that a stolen key had signed.
	isNew := isGenuine && n.mark == t.ListMark()
	isKeyRevoked := !isNew && t.CheckRevoked(KindNode, "", n.key, earliest) != nil
	if isKeyRevoked || !isGenuine && !t.precedesSignerEnd(n) {
		return earliest
	}
	return n.notBefore
}

// precedesSignerEnd reports whether the time of issue of a claim precedes each end of its signer.
func (t *Trust) precedesSignerEnd(n nodeClaim) bool {
	issued, root := n.notBefore.Add(Backdate), n.signer[:]
	if t.isKeyInvalidated(n.signer) && issued.After(t.MarkedSince()) {
		return false
	}
	if n.issuer != nil {
		root = n.issuer.AuthorityKeyId
		// The revocation of a keeper applies to all times before its end. A ban applies to all times, so its end is
		// unknown, unless a trust list has ended the key.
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

// IsKeeper reports whether a verified credential is that of a keeper. If there is a trust list, the role needs a
// genuine signature of the root key or of the node's own issuing key. The signature of another issuing key counts
// only if the node has an issuing key that has not ended.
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

// HasIssuingKey reports whether the named keeper has an issuing key that has not ended.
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

// renewableContent returns the content that the renewal of a node may copy from its former credential. The result
// lacks a time of issue and a role that do not count, because the new signature would make them count.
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
