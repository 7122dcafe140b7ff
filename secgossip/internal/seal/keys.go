package seal

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// The labels of the key derivations:
//
//	header key       = HKDF(secret; "secgossip/1 door" || cluster || epoch ||
//	                   receiver key), 32 bytes
//	traffic secret 0 = HKDF(agreement || secret; "secgossip/1 traffic" ||
//	                   cluster || epoch || sender key || receiver key ||
//	                   sender boot || receiver boot), 38 bytes: secret 32, hint 6
//	traffic key g    = HKDF-Expand(traffic secret g; "secgossip/1 key"), 64
//	                   bytes: AES-256-GCM key 32, traffic secret g+1 32
//
// HKDF uses SHA-256 and no salt. The epoch number has 8 bytes, big endian. There are four traffic keys, and
// key g seals the counters from g * 2^30.
const (
	headerLabel  = "secgossip/1 door"
	trafficLabel = "secgossip/1 traffic"
	keyLabel     = "secgossip/1 key"
)

// sharedSize is the length of an X25519 shared secret. It must be fixed, because the shared secret precedes
// the epoch secret without a length prefix.
const sharedSize = 32

// An EpochSecret derives keys from the secret of an epoch, without exposing the secret. Derive returns
// HKDF-SHA256(prefix || secret, no salt, info).
type EpochSecret interface {
	Derive(prefix, info []byte, size int) ([]byte, error)
}

// A Party identifies one run of a node in key derivations.
type Party struct {
	Key  [32]byte            // the node's Ed25519 public key
	Boot [wire.BootSize]byte // boot nonce of the run
}

// newHeaderCipher derives the cipher for the headers of datagrams to receiver in an epoch. Each node has its
// own header key, so other nodes drop such a datagram at the header.
func newHeaderCipher(
	secret EpochSecret, cluster [32]byte, epoch uint64, receiver [32]byte,
) (headerCipher cipher.Block, err error) {
	runAndErase(func() { headerCipher, err = deriveHeaderCipher(secret, cluster, epoch, receiver) })
	return headerCipher, err
}

func deriveHeaderCipher(secret EpochSecret, cluster [32]byte, epoch uint64, receiver [32]byte) (cipher.Block, error) {
	info := append([]byte(headerLabel), cluster[:]...)
	info = binary.BigEndian.AppendUint64(info, epoch)
	info = append(info, receiver[:]...)
	key, err := deriveKey(secret, nil, info, headerKeySize)
	if err != nil {
		return nil, fmt.Errorf("deriving a header key: %w", err)
	}
	defer clear(key)
	return aes.NewCipher(key)
}

// newChain derives the key chain and the hint for the direction from sender to receiver.
func newChain(
	shared []byte, secret EpochSecret, cluster [32]byte, epoch uint64, sender, receiver Party,
) (c chain, hint [wire.HintSize]byte, err error) {
	runAndErase(func() { c, hint, err = deriveChain(shared, secret, cluster, epoch, sender, receiver) })
	return c, hint, err
}

func deriveChain(
	shared []byte, secret EpochSecret, cluster [32]byte, epoch uint64, sender, receiver Party,
) (c chain, hint [wire.HintSize]byte, err error) {
	if len(shared) != sharedSize {
		return c, hint, fmt.Errorf("a shared secret of %d bytes, want %d", len(shared), sharedSize)
	}
	// Both directions would have the same key.
	if sender.Key == receiver.Key {
		return c, hint, errors.New("sender and receiver are the same node")
	}
	info := append([]byte(trafficLabel), cluster[:]...)
	info = binary.BigEndian.AppendUint64(info, epoch)
	info = append(info, sender.Key[:]...)
	info = append(info, receiver.Key[:]...)
	info = append(info, sender.Boot[:]...)
	info = append(info, receiver.Boot[:]...)
	out, err := deriveKey(secret, shared, info, chainSize+wire.HintSize)
	if err != nil {
		return c, hint, fmt.Errorf("deriving a traffic secret: %w", err)
	}
	defer clear(out)
	c.secret = (*[chainSize]byte)(bytes.Clone(out[:chainSize]))
	return c, [wire.HintSize]byte(out[chainSize:]), nil
}

// A chain derives the successive traffic keys of one direction. Earlier keys cannot be derived from its state.
type chain struct {
	secret   *[chainSize]byte // secret of the next generation; a pointer, so that fmt does not print it
	keyCount uint64           // number of keys derived so far
}

// keyGenerationCount is the number of traffic keys for one direction in one epoch.
const keyGenerationCount = wire.StopAfter / wire.RekeyAfter

// generationOf returns the generation of the key that seals a counter.
func generationOf(counter uint64) uint64 { return counter / wire.RekeyAfter }

// nextKey returns the AES-256-GCM cipher of the next generation and advances the chain.
func (c *chain) nextKey() (key cipher.AEAD, err error) {
	runAndErase(func() { key, err = c.expand() })
	return key, err
}

func (c *chain) expand() (cipher.AEAD, error) {
	out, err := hkdf.Expand(sha256.New, c.secret[:], keyLabel, trafficKeySize+chainSize)
	if err != nil {
		return nil, fmt.Errorf("deriving a traffic key: %w", err)
	}
	defer clear(out)
	block, err := aes.NewCipher(out[:trafficKeySize])
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}
	copy(c.secret[:], out[trafficKeySize:])
	c.keyCount++
	return aead, nil
}

// Sizes of derived keys and secrets in bytes.
const (
	headerKeySize  = 32
	trafficKeySize = 32
	chainSize      = 32
)

// deriveKey derives a key from secret and checks its length. A short key would silently select AES-128.
func deriveKey(secret EpochSecret, prefix, info []byte, size int) ([]byte, error) {
	key, err := secret.Derive(prefix, info, size)
	if err != nil {
		return nil, err
	}
	if len(key) != size {
		return nil, fmt.Errorf("got %d bytes, want %d", len(key), size)
	}
	return key, nil
}

// nonceSize is the size of an AES-GCM nonce.
const nonceSize = 12

// putNonce writes the counter into the last 8 bytes of nonce. The first 4 bytes stay zero.
func putNonce(nonce *[nonceSize]byte, counter uint64) {
	binary.BigEndian.PutUint64(nonce[4:], counter)
}
