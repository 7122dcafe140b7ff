package pki

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
)

// ClusterID identifies a cluster permanently. It is the SHA-256 of the 32-byte Ed25519 public key of the
// first root. Threat N04: the id is part of every signature and key derivation, so two clusters stay separate
// even with the same name or configuration.
type ClusterID [sha256.Size]byte

func clusterIDOf(root ed25519.PublicKey) ClusterID { return sha256.Sum256(root) }

// String returns the first 8 bytes in hex, which is enough for a visual comparison.
func (id ClusterID) String() string { return hex.EncodeToString(id[:8]) }

// Hex returns all 32 bytes in hex.
func (id ClusterID) Hex() string { return hex.EncodeToString(id[:]) }
