package pki

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net/netip"
	"time"
)

// NewRoot creates the self-signed root certificate of a new cluster and returns it in DER. key must be an
// Ed25519 key, and its hash becomes the [ClusterID]. A lost root key cannot be replaced. An attacker who has
// the key controls the cluster.
func NewRoot(cluster Name, key crypto.Signer, now time.Time) ([]byte, error) {
	if _, err := ParseName(string(cluster)); err != nil {
		return nil, fmt.Errorf("cluster name: %w", err)
	}
	// A URI name constraint cannot be an IP address (RFC 5280, section 4.2.1.10), so such a root could not be
	// restricted to its cluster.
	if _, err := netip.ParseAddr(string(cluster)); err == nil {
		return nil, fmt.Errorf("cluster name %q is an IP address", cluster)
	}
	public, err := signingKeyOf(key)
	if err != nil {
		return nil, err
	}
	notBefore := now.UTC().Add(-Backdate).Truncate(time.Second)
	certSubject := subject{cluster, classRoot, cluster}
	template := certSubject.template(public, nil, notBefore, now.UTC().Add(RootLife).Truncate(time.Second))
	return x509.CreateCertificate(rand.Reader, template, template, public, key)
}

// template returns the crypto/x509 template for a certificate of s. All extensions are in ExtraExtensions, so
// that signing and checking use the same code. crypto/x509 chooses a random serial number if none is set.
func (s subject) template(key ed25519.PublicKey, signer []byte, notBefore, notAfter time.Time) *x509.Certificate {
	var extensions []pkix.Extension
	for _, e := range s.requiredExtensions(key, signer) {
		extensions = append(extensions, e.Extension)
	}
	return &x509.Certificate{
		RawSubject:      s.distinguishedName(),
		NotBefore:       notBefore,
		NotAfter:        notAfter,
		ExtraExtensions: extensions,
	}
}

// signingKeyOf returns the public key of key, or an error if it is not a valid Ed25519 key.
func signingKeyOf(key crypto.Signer) (ed25519.PublicKey, error) {
	public, ok := key.Public().(ed25519.PublicKey)
	if !ok {
		return nil, fmt.Errorf("an authority signs with an Ed25519 key, not %T", key.Public())
	}
	return public, checkSigningKey(public)
}
