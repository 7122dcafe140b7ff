package pki

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/cose"
)

// The four classes of certificates. The class is in the subject (OU) and, except for the root, in the path of
// the SPIFFE id:
//
//	root        spiffe://CLUSTER
//	├── node    spiffe://CLUSTER/node/NAME
//	├── client  spiffe://CLUSTER/client/NAME
//	└── issuer  spiffe://CLUSTER/issuer/NAME, which signs nodes and clients
const (
	classRoot   = "root"
	classIssuer = "issuer"
	classNode   = "node"
	classClient = "client"
)

// subject is the owner of a certificate. Together with the owner's key and the signer's key id, it determines
// all fields except the serial number and the times.
type subject struct {
	cluster Name
	class   string
	name    Name // for a root, the cluster name
}

// uri returns the SPIFFE id.
func (s subject) uri() string {
	if s.class == classRoot {
		return "spiffe://" + string(s.cluster)
	}
	return "spiffe://" + string(s.cluster) + "/" + s.class + "/" + string(s.name)
}

func (s subject) String() string { return s.class + " " + string(s.name) }

// distinguishedName returns the DER of O=CLUSTER, OU=CLASS, CN=NAME. It is used for display and to find the
// signer. The SPIFFE id defines the identity.
func (s subject) distinguishedName() []byte {
	return der(pkix.Name{
		Organization:       []string{string(s.cluster)},
		OrganizationalUnit: []string{s.class},
		CommonName:         string(s.name),
	}.ToRDNSequence())
}

// extension is a required X.509 extension, with its name for error messages.
type extension struct {
	name string
	pkix.Extension
}

// requiredExtensions returns the exact extensions that a certificate of s must have. No other extension is allowed.
//
//	                    root        issuer    node              client
//	key usage           certSign    certSign  digitalSignature  digitalSignature  critical
//	extended key usage  -           -         server, client    client
//	basic constraints   CA, 1       CA, 0     not CA            not CA            critical
//	subject key id      key         key       -                 -
//	authority key id    signer (1)  signer    signer            signer
//	alternative names   URI         URI       DNS, URI          DNS, URI
//	name constraints    CLUSTER     CLUSTER   -                 -                 critical
//
// (1) Only if another root key signed the certificate; see roots.go.
//
// Key ids come from package cose, so that the same id finds the signer of a credential and of a certificate.
func (s subject) requiredExtensions(key ed25519.PublicKey, signer []byte) []extension {
	keyID := cose.KeyIDOf(key)
	isCA := s.class == classRoot || s.class == classIssuer
	list := []extension{keyUsage(isCA)}
	if !isCA {
		list = append(list, extendedKeyUsage(s.class))
	}
	list = append(list, basicConstraints(s.class))
	if isCA {
		list = append(list, extension{"subject key id", pkix.Extension{Id: oid(14), Value: der(keyID[:])}})
	}
	if s.class != classRoot || len(signer) > 0 {
		value := der(struct {
			ID []byte `asn1:"tag:0"`
		}{signer})
		list = append(list, extension{"authority key id", pkix.Extension{Id: oid(35), Value: value}})
	}
	list = append(list, s.alternativeNames())
	if isCA {
		list = append(list, s.nameConstraints())
	}
	return list
}

// keyUsage returns the extension of RFC 5280, section 4.2.1.3. Bit 5 is keyCertSign, and bit 0 is
// digitalSignature. cRLSign is not set, because there are no CRLs.
func keyUsage(isCA bool) extension {
	bits := asn1.BitString{Bytes: []byte{0x80}, BitLength: 1}
	if isCA {
		bits = asn1.BitString{Bytes: []byte{0x04}, BitLength: 6}
	}
	return extension{"key usage", pkix.Extension{Id: oid(15), Critical: true, Value: der(bits)}}
}

// extendedKeyUsage returns the extension of RFC 5280, section 4.2.1.12. Only a node has serverAuth, so that a
// stolen client certificate cannot impersonate an agent.
func extendedKeyUsage(class string) extension {
	serverAuth := asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}
	clientAuth := asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 2}
	usages := []asn1.ObjectIdentifier{clientAuth}
	if class == classNode {
		usages = []asn1.ObjectIdentifier{serverAuth, clientAuth}
	}
	return extension{"extended key usage", pkix.Extension{Id: oid(37), Value: der(usages)}}
}

// basicConstraints returns the extension of RFC 5280, section 4.2.1.9. Threat K12: an issuer has path length
// 0, so it cannot create further CAs.
func basicConstraints(class string) extension {
	value := struct {
		IsCA       bool `asn1:"optional"`
		PathLength int  `asn1:"optional,default:-1"`
	}{PathLength: -1}
	switch class {
	case classRoot:
		value.IsCA, value.PathLength = true, 1
	case classIssuer:
		value.IsCA, value.PathLength = true, 0
	}
	return extension{"basic constraints", pkix.Extension{Id: oid(19), Critical: true, Value: der(value)}}
}

// alternativeNames returns the extension of RFC 5280, section 4.2.1.6. Tag 2 is a DNS name, and tag 6 is a
// URI. The profile check compares the whole value, so a certificate cannot hide names of other types.
func (s subject) alternativeNames() extension {
	uri := asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 6, Bytes: []byte(s.uri())}
	names := []asn1.RawValue{uri}
	if s.class == classNode || s.class == classClient {
		dns := asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 2, Bytes: []byte(s.name)}
		names = []asn1.RawValue{dns, uri}
	}
	return extension{"alternative names", pkix.Extension{Id: oid(17), Value: der(names)}}
}

// nameConstraints returns the extension of RFC 5280, section 4.2.1.10. Threat K12: it restricts a root or an
// issuer to SPIFFE ids of its own cluster, also when other programs verify the chain.
func (s subject) nameConstraints() extension {
	type subtree struct{ Base asn1.RawValue }
	value := struct {
		Permitted []subtree `asn1:"tag:0"`
	}{[]subtree{{asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 6, Bytes: []byte(s.cluster)}}}}
	return extension{"name constraints", pkix.Extension{Id: oid(30), Critical: true, Value: der(value)}}
}

// checkProfile returns the subject of cert, or ErrProfile unless cert has exactly the form that
// signCertificate writes. Threat K11. It checks neither the signature nor the time, and leaves the value of
// the authority key id to verifyPath. Certificates before version 3 fail, because they have no extensions.
func checkProfile(cert *x509.Certificate) (subject, error) {
	certSubject, err := subjectOf(cert)
	if err != nil {
		return subject{}, fmt.Errorf("certificate %w: %w", ErrProfile, err)
	}
	if err := certSubject.checkSubject(cert); err != nil {
		return subject{}, fmt.Errorf("certificate of %s %w: %w", certSubject, ErrProfile, err)
	}
	return certSubject, nil
}

func (s subject) checkSubject(cert *x509.Certificate) error {
	key, err := requireEd25519(cert)
	if err != nil {
		return err
	}
	if err := checkSigningKey(key); err != nil {
		return err
	}
	if cert.SerialNumber.Sign() <= 0 {
		return errors.New("the serial number is not positive")
	}
	// Later code converts the id to an array. Only a self-signed root has none.
	if n := len(cert.AuthorityKeyId); n != cose.KeyIDSize && (n > 0 || s.class != classRoot) {
		return errors.New("authority key id missing or wrong")
	}
	if !bytes.Equal(cert.RawSubject, s.distinguishedName()) {
		return errors.New("the subject is not that of its SPIFFE id")
	}
	return checkExtensions(cert.Extensions, s.requiredExtensions(key, cert.AuthorityKeyId))
}

// checkExtensions compares got and want as sets. The parser has already rejected duplicate extensions.
func checkExtensions(got []pkix.Extension, want []extension) error {
	for _, w := range want {
		isEqual := func(g pkix.Extension) bool {
			return g.Id.Equal(w.Id) && g.Critical == w.Critical && bytes.Equal(g.Value, w.Value)
		}
		if !slices.ContainsFunc(got, isEqual) {
			return fmt.Errorf("%s missing or wrong", w.name)
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("%d extensions, want %d", len(got), len(want))
	}
	return nil
}

// requireEd25519 returns the key of the certificate if both the key and the signature are Ed25519. Call it
// before any verification, because an unauthenticated peer could send a key type that takes a thousand times
// longer to verify.
func requireEd25519(cert *x509.Certificate) (ed25519.PublicKey, error) {
	key, ok := cert.PublicKey.(ed25519.PublicKey)
	if !ok {
		return nil, fmt.Errorf("the key is %s, want Ed25519", cert.PublicKeyAlgorithm)
	}
	if cert.SignatureAlgorithm != x509.PureEd25519 {
		return nil, fmt.Errorf("the signature is %s, want Ed25519", cert.SignatureAlgorithm)
	}
	return key, nil
}

// subjectOf parses the subject from the only URI in the certificate. checkProfile later checks that the URI
// is spelled canonically.
func subjectOf(cert *x509.Certificate) (subject, error) {
	if len(cert.URIs) != 1 {
		return subject{}, fmt.Errorf("%d URI names, want 1", len(cert.URIs))
	}
	path, ok := strings.CutPrefix(cert.URIs[0].String(), "spiffe://")
	if !ok {
		return subject{}, errors.New("the URI name is not a SPIFFE id")
	}
	parts := strings.Split(path, "/")
	cluster, err := ParseName(parts[0])
	if err != nil {
		return subject{}, fmt.Errorf("the SPIFFE id's cluster: %w", err)
	}
	if len(parts) == 1 {
		return subject{cluster, classRoot, cluster}, nil
	}
	if len(parts) != 3 || parts[1] != classIssuer && parts[1] != classNode && parts[1] != classClient {
		return subject{}, errors.New("the SPIFFE id names no issuer, node or client")
	}
	name, err := ParseName(parts[2])
	if err != nil {
		return subject{}, fmt.Errorf("the SPIFFE id's name: %w", err)
	}
	return subject{cluster, parts[1], name}, nil
}

// oid returns the id of a certificate extension (RFC 5280, section 4.2.1).
func oid(last int) asn1.ObjectIdentifier { return asn1.ObjectIdentifier{2, 5, 29, last} }

// der returns the DER encoding of v. It panics on an error, because the fixed types in this file always encode.
func der(v any) []byte {
	out, err := asn1.Marshal(v)
	if err != nil {
		panic("internal error: encoding a certificate field: " + err.Error())
	}
	return out
}
