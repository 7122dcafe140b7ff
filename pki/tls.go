package pki

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"time"
)

// ServerTLS returns the configuration for a listener that accepts only the given kinds of peers. It requires
// TLS 1.3 and a valid client certificate, and disables session tickets. Each handshake calls own for this
// host's certificate and uses the current state of t, so renewals and new issuers need no restart. Set
// NextProtos on the result. If accept is empty, all peers are rejected.
//
// In TLS 1.3 the client finishes its handshake before the server has checked the client certificate. So a
// client must wait for the first byte before it assumes that it was accepted.
func (t *Trust) ServerTLS(own func() (*tls.Certificate, error), accept []Kind, now func() time.Time) *tls.Config {
	accept = slices.Clone(accept)
	config := baseTLS()
	own = t.Presented(own)
	config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own() }
	// crypto/tls requires a certificate, but only VerifyConnection verifies it. RequireAndVerifyClientCert
	// would add a second verifier that knows neither Tolerance nor the profile.
	config.ClientAuth = tls.RequireAnyClientCert
	config.VerifyConnection = func(state tls.ConnectionState) error {
		peer, err := t.checkSignatures(state.PeerCertificates, now())
		if err != nil {
			return err
		}
		if err := peer.Standing(now()); err != nil {
			return err
		}
		if !slices.Contains(accept, peer.Kind) {
			return fmt.Errorf("%w: a certificate of %s %q is not for this listener", ErrMismatch, peer.Kind, peer.Name)
		}
		return nil
	}
	return config
}

// ClientTLS returns the configuration for dialing the node wantNode, or any node of the cluster if wantNode is empty.
// Each handshake calls own for this host's node or client certificate. Set NextProtos on the result.
func (t *Trust) ClientTLS(own func() (*tls.Certificate, error), wantNode Name, now func() time.Time) *tls.Config {
	config := baseTLS()
	own = t.Presented(own)
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own() }
	// This disables the verification in crypto/tls, which compares DNS names with the dialed address. It is
	// safe because VerifyConnection checks the chain against the cluster's roots, the profile, the time and
	// the name in every handshake. No server name is set, so no name is sent in cleartext.
	config.InsecureSkipVerify = true
	config.VerifyConnection = func(state tls.ConnectionState) error {
		id, err := t.VerifyChain(state.PeerCertificates, now(), KindNode)
		if err != nil {
			return err
		}
		if wantNode != "" && id.Name != wantNode {
			return fmt.Errorf("%w: host %q answered instead of host %q", ErrMismatch, id.Name, wantNode)
		}
		return nil
	}
	return config
}

// baseTLS returns the settings that servers and clients share.
//
// Callers add VerifyConnection rather than VerifyPeerCertificate, because only VerifyConnection also runs for
// resumed sessions. It runs before the peer's handshake signature is checked, so it must not record the peer
// as authenticated.
func baseTLS() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		// crypto/tls prefers the post-quantum hybrid in any order. Plain X25519 is for third-party clients.
		CurvePreferences:       []tls.CurveID{tls.X25519MLKEM768, tls.X25519},
		SessionTicketsDisabled: true,
	}
}

// Presented wraps own so that it returns a chain that all peers can verify. During a root key replacement,
// the chain has the issuer certificate from the old root key. After the replacement, the chain ends with the
// certificates that lead to the new root, for peers that missed the replacement.
func (t *Trust) Presented(own func() (*tls.Certificate, error)) func() (*tls.Certificate, error) {
	return func() (*tls.Certificate, error) {
		cert, err := own()
		known := t.rootsNow()
		if err != nil || known.newestRoot().link == nil || len(cert.Certificate) == 0 {
			return cert, err
		}
		leaf := cert.Leaf
		if leaf == nil {
			if leaf, err = x509.ParseCertificate(cert.Certificate[0]); err != nil {
				return nil, err
			}
		}
		shown := *cert
		shown.Certificate = cert.Certificate[:1:1]
		if issuer := t.issuerUnder(known.certs[0], leaf.AuthorityKeyId); issuer != nil {
			shown.Certificate = append(shown.Certificate, issuer.Raw)
		} else {
			shown.Certificate = append(shown.Certificate, cert.Certificate[1:]...)
		}
		if known.isFirstRootReplaced() {
			for _, root := range known.chainOfRoots() {
				shown.Certificate = append(shown.Certificate, root.Raw)
			}
		}
		return &shown, nil
	}
}

// issuerUnder returns the certificate that root has signed for the issuer with this key id, or nil.
func (t *Trust) issuerUnder(root *x509.Certificate, id []byte) *x509.Certificate {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, issuer := range t.issuers {
		if bytes.Equal(issuer.SubjectKeyId, id) && bytes.Equal(issuer.AuthorityKeyId, root.SubjectKeyId) {
			return issuer
		}
	}
	return nil
}

// GuestTLS returns the configuration for a listener for enrolling hosts. It requests no client certificate,
// because these hosts have no valid certificate and authenticate in another way.
func GuestTLS(own func() (*tls.Certificate, error)) *tls.Config {
	config := baseTLS()
	config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own() }
	// A keeper's answer must share a record with the start of its trust lists. Otherwise a cut between two records
	// would hide the lists, because crypto/tls reports that cut as a clean end.
	config.DynamicRecordSizingDisabled = true
	return config
}

// FirstContactTLS returns the configuration for dialing a cluster whose root certificate this host does not
// have yet. It verifies nothing. The caller must call [Trust.VerifyChain] as soon as it has the root, and
// must send nothing confidential before that.
func FirstContactTLS() *tls.Config {
	config := baseTLS()
	config.InsecureSkipVerify = true // the caller verifies the chain later
	return config
}
