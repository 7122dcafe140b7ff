package pki

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"time"
)

// Description holds the content of a certificate for display.
type Description struct {
	Class     string // root, issuer, node or client
	Cluster   Name
	Name      Name // for an issuer, the keeper's name; for a root, the cluster's name
	Key       ed25519.PublicKey
	NotBefore time.Time
	NotAfter  time.Time
	Term      Term
}

// Describe returns the content of a certificate of any class. It checks the profile (ErrProfile), but neither
// the signature nor the time. Trust the result only if the certificate was verified.
func Describe(cert *x509.Certificate) (Description, error) {
	certSubject, err := checkProfile(cert)
	if err != nil {
		return Description{}, err
	}
	return describeIdentity(certSubject, cert), nil
}

func describeIdentity(certSubject subject, cert *x509.Certificate) Description {
	return Description{
		Class: certSubject.class, Cluster: certSubject.cluster, Name: certSubject.name,
		Key:       bytes.Clone(cert.PublicKey.(ed25519.PublicKey)),
		NotBefore: cert.NotBefore, NotAfter: cert.NotAfter, Term: TermOf(cert),
	}
}

// Authorities returns the trusted roots, followed by the known issuers, including expired ones. All of them
// were verified.
func (t *Trust) Authorities() (all []Description) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, list := range [][]*x509.Certificate{t.roots.certs, t.issuers} {
		for _, cert := range list {
			if certSubject, err := subjectOf(cert); err == nil { // never fails: checked when the certificate was added
				all = append(all, describeIdentity(certSubject, cert))
			}
		}
	}
	return all
}
