package cose

import (
	"crypto"
	"crypto/ed25519"
	"slices"
)

// SignBare returns a signature without the COSE_Sign1 envelope, for objects that must be small. The signature covers
// Context(label, cluster), followed by message. All labels begin with "secgossip/", so these bytes differ from a
// Sig_structure, a certificate and a TLS handshake in the first byte. Protocol 10.1.
func SignBare(key crypto.Signer, label string, cluster [32]byte, message []byte) ([]byte, error) {
	return key.Sign(nil, toBeSignedBare(label, cluster, message), crypto.Hash(0))
}

// VerifyBare returns ErrSignature unless signature is the result of SignBare for these arguments.
func VerifyBare(key [ed25519.PublicKeySize]byte, label string, cluster [32]byte, message, signature []byte) error {
	if !ed25519.Verify(key[:], toBeSignedBare(label, cluster, message), signature) {
		return ErrSignature
	}
	return nil
}

func toBeSignedBare(label string, cluster [32]byte, message []byte) []byte {
	return slices.Concat(Context(label, cluster), message)
}
