package pki

import (
	"crypto/ed25519"
	"crypto/x509"
	"fmt"
)

// Identity is the subject of the certificate of a node or a client.
type Identity struct {
	Cluster Name
	Kind    Kind
	Name    Name
	Key     ed25519.PublicKey // 32 bytes; do not modify
}

// String returns the SPIFFE id.
func (id Identity) String() string {
	return subject{id.Cluster, id.Kind.String(), id.Name}.uri()
}

// IdentityOf returns the identity in the certificate of a node or client of the named cluster. It checks the profile
// (ErrProfile, ErrForeign), but neither the signature nor the time. Trust the result only after [Trust.VerifyChain].
func IdentityOf(cert *x509.Certificate, cluster Name) (Identity, error) {
	certSubject, err := checkProfile(cert)
	if err != nil {
		return Identity{}, err
	}
	if certSubject.cluster != cluster {
		return Identity{}, fmt.Errorf("certificate of %s is %w: it is of cluster %q",
			certSubject, ErrForeign, certSubject.cluster)
	}
	id := Identity{Cluster: certSubject.cluster, Name: certSubject.name, Key: cert.PublicKey.(ed25519.PublicKey)}
	switch certSubject.class {
	case classNode:
		id.Kind = KindNode
	case classClient:
		id.Kind = KindClient
	default:
		return Identity{}, fmt.Errorf("certificate of %s %w: it must be a host's or a client's",
			certSubject, ErrProfile)
	}
	return id, nil
}
