package keyring

import (
	"crypto/sha256"
	"hash"
)

// maxDerived is the maximum output of HKDF in bytes: 255 blocks (RFC 5869, section 2.3).
const maxDerived = 255 * sha256.Size

// kdf implements HKDF with SHA-256 (RFC 5869) and can wipe its state. crypto/hkdf is not used, because it
// leaves hash states that contain the secret to the garbage collector.
type kdf struct {
	innerHash, outerHash hash.Hash
	pad                  [sha256.BlockSize]byte
	key, sum             [sha256.Size]byte
}

// deriveBytes returns size bytes of HKDF output, at most maxDerived. The secret is passed in parts, so that
// the caller need not copy it into one buffer. salt must not be longer than one hash block. The caller must
// wipe the result.
func deriveBytes(salt, info []byte, size int, secret ...[]byte) []byte {
	out := make([]byte, 0, size)
	withErasure(func() {
		k := &kdf{innerHash: sha256.New(), outerHash: sha256.New()}
		defer k.wipeHashes()

		k.computeMAC(salt, secret...) // HKDF-Extract
		k.key = k.sum

		k.computeMAC(k.key[:], info, []byte{1}) // HKDF-Expand
		out = append(out, k.sum[:min(size, len(k.sum))]...)
		for counter := byte(2); len(out) < size; counter++ {
			k.computeMAC(k.key[:], k.sum[:], info, []byte{counter})
			out = append(out, k.sum[:min(size-len(out), len(k.sum))]...)
		}
	})
	return out
}

// computeMAC sets k.sum to the HMAC (RFC 2104) of the parts. An empty key equals a key of zeros, as both HMAC
// and HKDF specify.
func (k *kdf) computeMAC(key []byte, parts ...[]byte) {
	k.resetWithKey(k.innerHash, 0x36, key)
	for _, part := range parts {
		k.innerHash.Write(part)
	}
	k.innerHash.Sum(k.sum[:0])

	k.resetWithKey(k.outerHash, 0x5c, key)
	k.outerHash.Write(k.sum[:])
	k.outerHash.Sum(k.sum[:0])
}

func (k *kdf) resetWithKey(h hash.Hash, pad byte, key []byte) {
	clear(k.pad[:])
	copy(k.pad[:], key)
	for i := range k.pad {
		k.pad[i] ^= pad
	}
	h.Reset()
	h.Write(k.pad[:])
}

// wipeHashes overwrites all state that depends on the secret. Reset does not clear the block buffer of a
// hash, so wipeHashes hashes a block of zeros. It writes two halves, because a whole block would bypass the
// buffer. The final Sum overwrites the stack memory where the previous Sum left the derived key.
func (k *kdf) wipeHashes() {
	wipeBytes(k.key[:])
	wipeBytes(k.pad[:])
	for _, h := range []hash.Hash{k.innerHash, k.outerHash} {
		h.Reset()
		h.Write(k.pad[:sha256.BlockSize/2])
		h.Write(k.pad[sha256.BlockSize/2:])
		h.Sum(k.sum[:0])
	}
	wipeBytes(k.sum[:])
}
