package rpcauth

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// Hosts count the runs of an event by its id alone. So an id names its client, and no other client can use it:
//
//	random 7 | idMarker 4 | hash of the client's key 4 | random, or the index in a batch 1
//
// Stored events of earlier releases have 16 random bytes instead.
const (
	idMarkerOffset = 7
	idHashOffset   = 11
	idHashSize     = 4
)

// idMarker distinguishes an id that names its client from a random id.
const idMarker uint32 = 0x5ec9051d

// bindEventID writes the marker and the hash of the client's key into a random id.
func bindEventID(id []byte, client ed25519.PublicKey) {
	binary.BigEndian.PutUint32(id[idMarkerOffset:], idMarker)
	copy(id[idHashOffset:], hashClientKey(id, client))
}

// hashClientKey returns the hash that names client in id. It covers the random bytes, so that an attacker cannot
// search in advance for a key with the same hash.
func hashClientKey(id []byte, client ed25519.PublicKey) []byte {
	sum := sha256.Sum256(slices.Concat([]byte(eventLabel), client, id[:idMarkerOffset]))
	return sum[:idHashSize]
}

// mayUseEventID reports whether id names this client or no client.
func mayUseEventID(id []byte, client ed25519.PublicKey) bool {
	switch binary.BigEndian.Uint32(id[idMarkerOffset:]) {
	case idMarker:
		return bytes.HasPrefix(id[idHashOffset:], hashClientKey(id, client))
	case ^idMarker: // a query for outcomes uses the inverted id for further counts of the same event
		return false
	default:
		return true
	}
}
