package pki

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
)

// credentialLabel is the domain separation label of credential signatures.
const credentialLabel = "secgossip/1 credential"

// MaxCredential is the maximum size of a credential in bytes. A credential with 63-byte names and four roles
// has 429 bytes.
const MaxCredential = 512

// Credential is a verified compact certificate of a node or a client. Its CBOR encoding is small enough for a
// UDP packet. A Credential is shared and must not be modified.
type Credential struct {
	Cluster      Name
	Name         Name
	Kind         Kind
	Roles        []Role            // sorted; empty for a client
	SigningKey   ed25519.PublicKey // 32 bytes
	AgreementKey [32]byte          // X25519; zero for a client
	NotBefore    time.Time         // whole seconds, UTC
	NotAfter     time.Time
	ID           [16]byte // encodes the Term and the trust list mark

	signer cose.KeyID // id of the root key or issuing key that signed
}

// claims is the encoding of a credential as a CBOR Web Token (RFC 8392). It uses two private-use keys: -65537
// for the Kind and -65538 for the roles. Times are seconds since 1970. The cluster id is not a claim, but
// part of the signature context.
type claims struct {
	Issuer       string       `cbor:"1,keyasint"` // iss: cluster name
	Subject      string       `cbor:"2,keyasint"` // sub: name of the node or client
	ExpiresAt    int64        `cbor:"4,keyasint"` // exp
	NotBefore    int64        `cbor:"5,keyasint"` // nbf
	ID           []byte       `cbor:"7,keyasint"` // cti: 16 bytes
	Confirmation confirmation `cbor:"8,keyasint"` // cnf
	Kind         uint8        `cbor:"-65537,keyasint"`
	Roles        []string     `cbor:"-65538,keyasint,omitempty"`
}

// confirmation is a cnf claim (RFC 8747, section 3.1). Member 1 is the proof-of-possession key. The RFC
// allows only one key, so the agreement key is a private member with the same structure.
type confirmation struct {
	SigningKey coseKey  `cbor:"1,keyasint"`
	Agreement  *coseKey `cbor:"-65537,keyasint,omitempty"`
}

// coseKey is a COSE_Key of type OKP (RFC 9053, section 7.2).
type coseKey struct {
	Type  int    `cbor:"1,keyasint"`  // kty
	Curve int    `cbor:"-1,keyasint"` // crv
	X     []byte `cbor:"-2,keyasint"` // x: 32 bytes
}

// Registered numbers: RFC 9053, tables 17 and 18.
const (
	keyTypeOKP   = 1
	curveX25519  = 4
	curveEd25519 = 6
)

// maxTime is the end of the year 9999, the latest time that X.509 can encode.
const maxTime = 253402300799

// HasRole reports whether the credential contains role.
func (c *Credential) HasRole(role Role) bool { return slices.Contains(c.Roles, role) }

// Signer returns the id of the key that signed the credential.
func (c *Credential) Signer() cose.KeyID { return c.signer }

// Matches returns ErrMismatch unless the credential and a certificate describe the same identity. A
// credential that arrives on a connection must match the peer's certificate. Otherwise a peer could present
// the credential of another node.
func (c *Credential) Matches(id Identity) error {
	if c.Cluster != id.Cluster || c.Kind != id.Kind || c.Name != id.Name {
		return fmt.Errorf("%w: a credential of %s %q with a certificate of %s %q",
			ErrMismatch, c.Kind, c.Name, id.Kind, id.Name)
	}
	if !bytes.Equal(c.SigningKey, id.Key) {
		return fmt.Errorf("%w: the credential and the certificate of %s %q hold different keys",
			ErrMismatch, c.Kind, c.Name)
	}
	return nil
}

// VerifyCredential parses and verifies a credential. Errors wrap ErrProfile, ErrUnknownSigner,
// cose.ErrSignature, ErrForeign, ErrExpired, ErrNotYetValid, ErrRevoked or ErrSignerRevoked.
func (t *Trust) VerifyCredential(raw []byte, now time.Time) (*Credential, error) {
	c, err := t.VerifyFormer(raw, now)
	if err != nil {
		return nil, err
	}
	if err := t.Recheck(c, now); err != nil {
		return nil, err
	}
	return c, nil
}

// VerifyFormer is like VerifyCredential, but verifies the credential at a past time and ignores a revocation
// of the identity. Use it for statements that the holder signed in the past. With ErrSignerRevoked it also
// returns the credential, because all other checks have passed.
func (t *Trust) VerifyFormer(raw []byte, then time.Time) (*Credential, error) {
	message, err := parseCredential(raw)
	if err != nil {
		return nil, err
	}
	// A credential may claim a later expiry than its signer has. It expires with the signer anyway, because
	// this lookup requires a valid signer.
	key, err := t.lookupSignerKey(message.KeyID, then)
	if err != nil {
		return nil, fmt.Errorf("credential: %w", err)
	}
	if err := message.Verify(key, cose.Context(credentialLabel, t.cluster)); err != nil {
		return nil, fmt.Errorf("credential: %w", err)
	}
	c, err := t.readClaims(message)
	if err != nil {
		return nil, err
	}
	if err := CheckTime(c.NotBefore, c.NotAfter, then); err != nil {
		return nil, fmt.Errorf("credential of %s %q %w", c.Kind, c.Name, err)
	}
	if err := t.checkSigner(c, then); err != nil {
		return c, fmt.Errorf("credential of %s %q %w", c.Kind, c.Name, err)
	}
	return c, nil
}

// ReadVerified parses a credential that this host has verified and stored earlier. It checks no signature, so
// the signer may be unknown or expired by now. Use VerifyCredential for credentials from any other source.
// Errors wrap ErrProfile or ErrForeign.
func (t *Trust) ReadVerified(raw []byte) (*Credential, error) {
	message, err := parseCredential(raw)
	if err != nil {
		return nil, err
	}
	return t.readClaims(message)
}

// InspectCredential parses a credential without verifying it. Use the result only for display, never for
// authorization. The error wraps ErrProfile.
func InspectCredential(raw []byte) (*Credential, error) {
	message, err := parseCredential(raw)
	if err != nil {
		return nil, err
	}
	c, err := parseClaims(message.Payload)
	if err != nil {
		return nil, fmt.Errorf("credential %w: %w", ErrProfile, err)
	}
	return c, nil
}

// parseCredential parses the COSE envelope of a credential without verifying it.
func parseCredential(raw []byte) (cose.Message, error) {
	if len(raw) > MaxCredential {
		return cose.Message{}, fmt.Errorf("credential %w: %d bytes, the limit is %d",
			ErrProfile, len(raw), MaxCredential)
	}
	message, err := cose.Parse(raw)
	if err != nil {
		return cose.Message{}, fmt.Errorf("credential %w: %w", ErrProfile, err)
	}
	return message, nil
}

// readClaims parses the claims of a message whose signature was verified, and checks the cluster name.
func (t *Trust) readClaims(message cose.Message) (*Credential, error) {
	c, err := parseClaims(message.Payload)
	if err != nil {
		return nil, fmt.Errorf("credential %w: %w", ErrProfile, err)
	}
	if c.Cluster != t.name {
		return nil, fmt.Errorf("credential of %s %q is %w: it is of cluster %q", c.Kind, c.Name, ErrForeign, c.Cluster)
	}
	c.signer = message.KeyID
	return c, nil
}

// ClaimedKey returns the signing key in a credential without verifying the credential. A caller can use it to
// find the key that signed an accompanying statement, but must not trust the key. The error wraps ErrProfile.
func ClaimedKey(raw []byte) (ed25519.PublicKey, error) {
	c, err := InspectCredential(raw)
	if err != nil {
		return nil, err
	}
	return c.SigningKey, nil
}

// Recheck returns an error if a verified credential is no longer valid. The credential or its signer may have
// expired or been revoked, or the signer may have been removed. Recheck verifies no signature. The errors are
// those of VerifyCredential.
func (t *Trust) Recheck(c *Credential, now time.Time) error {
	err := CheckTime(c.NotBefore, c.NotAfter, now)
	if err == nil {
		_, err = t.lookupSignerKey(c.signer, now)
	}
	if err == nil {
		err = t.CheckIssuance(c.Issuance())
	}
	if err == nil {
		err = t.checkSigner(c, now)
	}
	if err != nil {
		return fmt.Errorf("credential of %s %q %w", c.Kind, c.Name, err)
	}
	return nil
}

// signCredential encodes and signs the credential.
func (c *Credential) signCredential(key crypto.Signer, cluster ClusterID) ([]byte, error) {
	payload, err := c.appendClaims(nil)
	if err != nil {
		return nil, err
	}
	return cose.Sign(key, cose.Context(credentialLabel, cluster), payload)
}

// appendClaims appends the canonical encoding of the claims to out.
func (c *Credential) appendClaims(out []byte) ([]byte, error) {
	raw := claims{
		Issuer:       string(c.Cluster),
		Subject:      string(c.Name),
		ExpiresAt:    c.NotAfter.Unix(),
		NotBefore:    c.NotBefore.Unix(),
		ID:           c.ID[:],
		Confirmation: confirmation{SigningKey: coseKey{keyTypeOKP, curveEd25519, c.SigningKey}},
		Kind:         uint8(c.Kind),
	}
	if c.Kind == KindNode {
		raw.Confirmation.Agreement = &coseKey{keyTypeOKP, curveX25519, c.AgreementKey[:]}
	}
	for _, role := range c.Roles {
		raw.Roles = append(raw.Roles, string(role))
	}
	encoded, err := cose.Marshal(raw)
	if err != nil {
		return nil, fmt.Errorf("encoding a credential: %w", err)
	}
	return append(out, encoded...), nil
}

// parseClaims parses and validates the output of appendClaims. It rejects any other encoding.
func parseClaims(payload []byte) (*Credential, error) {
	var raw claims
	if err := cose.Unmarshal(payload, &raw); err != nil {
		return nil, err
	}
	c := &Credential{Kind: Kind(raw.Kind)}
	var err error
	if c.Cluster, err = ParseName(raw.Issuer); err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	if c.Name, err = ParseName(raw.Subject); err != nil {
		return nil, fmt.Errorf("subject: %w", err)
	}
	if raw.NotBefore < 0 || raw.NotBefore >= raw.ExpiresAt || raw.ExpiresAt > maxTime {
		return nil, errors.New("its times are out of order or out of range")
	}
	c.NotBefore, c.NotAfter = time.Unix(raw.NotBefore, 0).UTC(), time.Unix(raw.ExpiresAt, 0).UTC()
	if len(raw.ID) != len(c.ID) {
		return nil, fmt.Errorf("an id of %d bytes, want %d", len(raw.ID), len(c.ID))
	}
	c.ID = [16]byte(raw.ID)
	if c.SigningKey, err = raw.Confirmation.SigningKey.bytes(curveEd25519); err != nil {
		return nil, err
	}
	if err := checkSigningKey(c.SigningKey); err != nil {
		return nil, err
	}
	if err := c.parseKindSpecificClaims(raw); err != nil {
		return nil, err
	}
	return c, nil
}

// parseKindSpecificClaims parses the agreement key and the roles of a node, and checks that a client has neither.
func (c *Credential) parseKindSpecificClaims(raw claims) error {
	switch c.Kind {
	case KindClient:
		if raw.Confirmation.Agreement != nil || len(raw.Roles) > 0 {
			return errors.New("a client has an agreement key or a role")
		}
		return nil
	case KindNode:
		if raw.Confirmation.Agreement == nil {
			return errors.New("a host has no agreement key")
		}
		key, err := raw.Confirmation.Agreement.bytes(curveX25519)
		if err != nil {
			return err
		}
		c.AgreementKey = [32]byte(key)
		for _, role := range raw.Roles {
			c.Roles = append(c.Roles, Role(role))
		}
		if err := checkAgreementKey(c.AgreementKey); err != nil {
			return err
		}
		return checkRoles(c.Roles)
	}
	return fmt.Errorf("unknown %s", c.Kind)
}

func (k coseKey) bytes(curve int) ([]byte, error) {
	if k.Type != keyTypeOKP || k.Curve != curve || len(k.X) != 32 {
		return nil, fmt.Errorf("a key is not 32 bytes of type %d on curve %d", keyTypeOKP, curve)
	}
	return k.X, nil
}
