package pki

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/identity/rootplan"
)

// A root key is replaced in two steps, each with a certificate that any host may forward (NewWithOld and
// OldWithNew in RFC 4210, section 4.4):
//
//  1. The old root key signs the new key. From then on both keys are trusted.
//  2. The new root key signs the old key in a certificate that has already expired. This ends the trust in
//     the old key.
//
// A host that knows any root of the cluster can follow these certificates to the current root. A root key can
// sign a successor only after it has replaced its own predecessor.

const maxRoots = rootplan.MaxRoots

// maxRootChainLength is the maximum number of certificates from the first root to the last. Each
// replacement adds three.
const maxRootChainLength = 3 * maxRoots

// root holds the certificates of one current or former root key of the cluster.
type root struct {
	selfSigned *x509.Certificate // nil if unknown or if the root was replaced
	link       *x509.Certificate // signed by the previous root key; nil for the first root
	retirement *x509.Certificate // signed by the next root key to end the trust; nil while trusted
}

// cert returns one of the certificates of the root. All have the same key.
func (r root) cert() *x509.Certificate { return cmp.Or(r.retirement, r.selfSigned, r.link) }

func (r root) id() cose.KeyID { return cose.KeyID(r.cert().SubjectKeyId) }

// roots holds all root keys in the history of a cluster, oldest first. The first key defines the cluster id.
// A roots value is immutable.
type roots struct {
	list  []root
	certs []*x509.Certificate // trusted roots: one, or two during a replacement
	pool  *x509.CertPool      // pool of the trusted roots
}

func newRoots(all []root) roots {
	r := roots{list: all, pool: x509.NewCertPool()}
	for _, candidate := range all {
		if candidate.retirement == nil {
			r.certs = append(r.certs, candidate.cert())
			r.pool.AddCert(candidate.cert())
		}
	}
	return r
}

// findRoot returns the index of the root with this key id, or -1.
func (r roots) findRoot(id []byte) int {
	return slices.IndexFunc(r.list, func(candidate root) bool { return bytes.Equal(candidate.cert().SubjectKeyId, id) })
}

// isRootKeyReplaced reports whether the root with this key id was replaced.
func (r roots) isRootKeyReplaced(id []byte) bool {
	i := r.findRoot(id)
	return i >= 0 && r.list[i].retirement != nil
}

// has reports whether cert is a known root certificate, or the self-signed certificate of a replaced root.
func (r roots) has(cert *x509.Certificate) bool {
	if len(cert.AuthorityKeyId) == 0 && r.isRootKeyReplaced(cert.SubjectKeyId) {
		return true
	}
	return slices.ContainsFunc(r.list, func(candidate root) bool {
		return cert.Equal(candidate.selfSigned) || cert.Equal(candidate.link) || cert.Equal(candidate.retirement)
	})
}

// newestRoot returns the most recent root.
func (r roots) newestRoot() root { return r.list[len(r.list)-1] }

// isReplacing reports whether a replacement is in progress, so that the old and the new root key are both trusted.
func (r roots) isReplacing() bool { return len(r.certs) > 1 && r.newestRoot().link != nil }

// isFirstRootReplaced reports whether the first root key was replaced.
func (r roots) isFirstRootReplaced() bool { return r.list[0].retirement != nil }

// withCertificate returns the roots after adding cert, which must have the profile of a root. The boolean is
// false if cert adds nothing. Hosts that have added the same certificates have the same roots, regardless of
// the order.
func (r roots) withCertificate(cert *x509.Certificate) (roots, bool, error) {
	by := r.findRoot(signerOf(cert))
	if by < 0 {
		return r, false, fmt.Errorf("certificate of a root is %w: no root that is known here has signed it", ErrForeign)
	}
	of, all, overtaken := r.findRoot(cert.SubjectKeyId), slices.Clone(r.list), false
	switch {
	case of == by:
		if all[of].selfSigned != nil || all[of].retirement != nil {
			return r, false, nil
		}
		all[of].selfSigned = cert
	case of == by+1:
		if all[of].link != nil {
			return r, false, nil
		}
		all[of].link = cert
	case of >= 0 && of == by-1 && all[by].link != nil:
		if all[of].retirement != nil {
			return r, false, nil
		}
		all[of].selfSigned, all[of].retirement = nil, cert
	case of >= 0:
		return r, false, fmt.Errorf(
			"certificate of a root %w: a root key may sign only its successor and its predecessor", ErrProfile)
	case all[by].retirement != nil:
		return r, false, fmt.Errorf("certificate of a root: %w", ErrRootReplaced)
	case by > 0 && all[by-1].retirement == nil:
		return r, false, fmt.Errorf("certificate of a root %w: its signer has not replaced the previous root key yet",
			ErrProfile)
	case by+1 < len(all) && !isSignedLater(cert, all[by+1].link):
		overtaken = true
	case by+1 >= maxRoots:
		return r, false, fmt.Errorf("a cluster can have at most %d successive root keys", maxRoots)
	default:
		all = append(all[:by+1], root{link: cert})
	}
	if err := cert.CheckSignatureFrom(r.list[by].cert()); err != nil {
		return r, false, fmt.Errorf("certificate of a root is %w: %w", ErrForeign, err)
	}
	if overtaken { // the stored successor was signed later
		return r, false, nil
	}
	return newRoots(all), true, nil
}

// signerOf returns the id of the key that has signed a certificate.
func signerOf(cert *x509.Certificate) []byte {
	if len(cert.AuthorityKeyId) == 0 {
		return cert.SubjectKeyId // self-signed
	}
	return cert.AuthorityKeyId
}

// isSignedLater reports whether candidate wins against other as the successor of a root. The later signature
// wins, so that an operator can supersede a successor whose key was lost.
func isSignedLater(candidate, other *x509.Certificate) bool {
	if other == nil {
		return true
	}
	if a, b := TermOf(candidate).Signed, TermOf(other).Signed; !a.Equal(b) {
		return a.After(b)
	}
	a, b := sha256.Sum256(candidate.Raw), sha256.Sum256(other.Raw)
	return bytes.Compare(a[:], b[:]) < 0
}

// chainOfRoots returns the certificates from the first root to the last, ordered so that each can be verified
// with the previous ones.
func (r roots) chainOfRoots() (all []*x509.Certificate) {
	for i := 1; i < len(r.list); i++ {
		former, candidate := r.list[i-1], r.list[i]
		if candidate.link == nil {
			break // the operator added this root to the bundle by hand
		}
		all = append(all, candidate.link)
		if candidate.selfSigned != nil {
			all = append(all, candidate.selfSigned)
		}
		if former.retirement != nil {
			all = append(all, former.retirement)
		}
	}
	return all
}

// encodeBundle returns the certificates for bundle.pem: the first root, the trusted roots, and the chain
// between them. Other programs find the trusted roots there as self-signed certificates, and a replaced root
// as an expired certificate.
func (r roots) encodeBundle() [][]byte {
	first := r.list[0].cert()
	all := [][]byte{first.Raw}
	for _, cert := range append(r.certs[:len(r.certs):len(r.certs)], r.chainOfRoots()...) {
		if !slices.ContainsFunc(all, func(known []byte) bool { return bytes.Equal(known, cert.Raw) }) {
			all = append(all, cert.Raw)
		}
	}
	return all
}

// parseRoots builds the roots from the certificates of a bundle. The bundle itself is trusted; the signatures
// are verified only to detect damage.
func parseRoots(certs []*x509.Certificate) (roots, error) {
	var cluster Name
	for i, cert := range certs {
		certSubject, err := checkRoot(cert)
		if err != nil {
			return roots{}, err
		}
		if i == 0 {
			cluster = certSubject.cluster
		}
		if certSubject.cluster != cluster {
			return roots{}, fmt.Errorf("roots of two clusters, %q and %q", cluster, certSubject.cluster)
		}
	}
	r, left := newRoots([]root{{selfSigned: certs[0]}}), slices.Clone(certs[1:])
	if len(certs[0].AuthorityKeyId) > 0 {
		left = append(left, certs[0]) // the first root was replaced, and a later root signed this certificate
	}
	for learned := true; learned; {
		learned = false
		left = slices.DeleteFunc(left, func(cert *x509.Certificate) bool {
			next, isNew, err := r.withCertificate(cert)
			if err == nil && isNew {
				r, learned = next, true
			}
			return err == nil && isNew
		})
	}
	switch {
	case len(left) == 0 && (r.list[0].retirement != nil || len(certs[0].AuthorityKeyId) == 0):
		return r, nil
	case len(left) == 1 && len(r.list) == 1 && r.findRoot(left[0].SubjectKeyId) >= 0:
		return roots{}, errors.New("two certificates of one root")
	case len(left) == 1 && len(r.list) == 1 && len(left[0].AuthorityKeyId) == 0:
		return newRoots([]root{r.list[0], {selfSigned: left[0]}}), nil // the operator trusts two unrelated roots
	}
	return roots{}, fmt.Errorf(
		"%d of %d certificates are unrelated: want one root, or the chain from it to its successors",
		len(left), len(certs))
}

// addRoot adds a certificate that a root key of this cluster has signed for itself or for another root key.
func (t *Trust) addRoot(cert *x509.Certificate, now time.Time) (added bool, err error) {
	certSubject, err := checkRoot(cert)
	if err != nil {
		return false, err
	}
	if certSubject.cluster != t.name {
		return false, fmt.Errorf("certificate of %s is %w: it is of cluster %q",
			certSubject, ErrForeign, certSubject.cluster)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(cert.AuthorityKeyId) == 0 && t.roots.findRoot(cert.SubjectKeyId) == 0 {
		return false, fmt.Errorf("certificate of %s %w: it is the first root of the cluster", certSubject, ErrProfile)
	}
	next, isNew, err := t.roots.withCertificate(cert)
	if err != nil || !isNew {
		return false, err
	}
	// A certificate that retires a root is expired by design, so its time is not checked.
	if next.findRoot(cert.SubjectKeyId) >= next.findRoot(signerOf(cert)) {
		if err := checkCertificateTime(cert, now); err != nil {
			return false, fmt.Errorf("certificate of %s %w", certSubject, err)
		}
	}
	t.setRootsLocked(next)
	return true, nil
}

// setRootsLocked replaces the roots, and removes the issuers that fail checkIssuerSignature with the new roots.
func (t *Trust) setRootsLocked(next roots) {
	t.roots = next
	t.issuers = slices.DeleteFunc(t.issuers, func(issuer *x509.Certificate) bool {
		return t.checkIssuerSignature(next, issuer) != nil
	})
	t.dropSupersededLocked()
}

// checkIssuerSignature verifies that a trusted root signed the issuer. An issuer of a replaced root passes only if
// this host has accepted an identity from it, because the old root key could create any number of issuers.
func (t *Trust) checkIssuerSignature(by roots, issuer *x509.Certificate) error {
	// Threat K18: signers are found by key id, issuers first. Such an issuer would stand in for the root key.
	if by.findRoot(issuer.SubjectKeyId) >= 0 {
		return fmt.Errorf("certificate of an issuer %w: it has the key of a root", ErrProfile)
	}
	_, err := by.verifyPath([]*x509.Certificate{issuer})
	if err == nil || !by.isFirstRootReplaced() || !t.acceptedIdentities.hasSigner(keyIDOf(issuer.SubjectKeyId)) {
		return err
	}
	if _, former := by.verifyUnderReplacedRoot([]*x509.Certificate{issuer}); former != nil {
		return err
	}
	return nil
}

// Extend adds the root key replacements that another bundle of this cluster contains.
func (t *Trust) Extend(bundle []byte) error {
	other, err := ParseBundle(bundle)
	if err != nil {
		return err
	}
	if other.cluster != t.cluster || other.name != t.name {
		return fmt.Errorf("bundle is %w: it is of cluster %q with id %s", ErrForeign, other.name, other.cluster)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.setRootsLocked(t.roots.mergeRoots(other.roots))
	return nil
}

// mergeRoots returns r with the replacement certificates of others added. It ignores certificates that
// conflict with r.
func (r roots) mergeRoots(others roots) roots {
	for _, cert := range others.chainOfRoots() {
		r, _, _ = r.withCertificate(cert)
	}
	return r
}

// FirstContact is like ParseBundle for a host that knows only the first root certificate, in DER. presented
// is the TLS chain of a keeper, whose trailing root certificates lead to the current root.
func FirstContact(root []byte, presented []*x509.Certificate) (*Trust, error) {
	all := [][]byte{root}
	for _, cert := range presented {
		if isRoot(cert) && !bytes.Equal(cert.Raw, root) {
			all = append(all, cert.Raw)
		}
	}
	return ParseBundle(EncodeCertificates(all))
}

// HasRoot reports whether the first certificate in the PEM text has the key of a trusted root of this cluster.
func (t *Trust) HasRoot(text []byte) bool {
	certs, err := ParseCertificates(text)
	known := t.rootsNow()
	return err == nil && slices.ContainsFunc(known.certs, func(root *x509.Certificate) bool {
		return bytes.Equal(root.SubjectKeyId, certs[0].SubjectKeyId)
	})
}

// IsRootReplaced reports whether the cluster's first root was replaced.
func (t *Trust) IsRootReplaced() bool { return t.rootsNow().isFirstRootReplaced() }

// IsRootChanging reports whether a root key is being replaced. During that time, the old and the new key are
// both trusted.
func (t *Trust) IsRootChanging() bool { return t.rootsNow().isReplacing() }

// Bundle returns the content of bundle.pem for the current roots.
func (t *Trust) Bundle() []byte { return EncodeCertificates(t.rootsNow().encodeBundle()) }

// NewestRoot returns the key id and the expiry of the most recent root, even if its predecessor is still trusted.
func (t *Trust) NewestRoot() (id cose.KeyID, end time.Time) {
	newest := t.rootsNow().newestRoot()
	return newest.id(), newest.cert().NotAfter
}

// isSignerBeingReplaced reports whether the identities of a signer must be signed again for a root key replacement.
// That is the case if the newest root key has certified at least one issuer, but not this signer.
func (t *Trust) isSignerBeingReplaced(signer cose.KeyID) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	newest := t.roots.newestRoot()
	if newest.link == nil || signer == newest.id() {
		return false
	}
	better := false
	for _, issuer := range t.issuers {
		if cose.KeyID(issuer.AuthorityKeyId) == newest.id() {
			if cose.KeyID(issuer.SubjectKeyId) == signer {
				return false
			}
			better = true
		}
	}
	return better
}
