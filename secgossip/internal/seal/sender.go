package seal

import (
	"crypto/cipher"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Errors of Seal.
var (
	// ErrTooLarge is returned if a payload has more than wire.MaxPayload bytes.
	ErrTooLarge = wire.ErrTooLarge
	// ErrExhausted is returned if the sender has sealed wire.StopAfter datagrams. A new epoch is then needed.
	ErrExhausted = errors.New("traffic key is exhausted")
)

// A Sender seals datagrams to one peer in one epoch. It is safe for concurrent use.
//
// Never create two Senders with the same arguments. The second would start at counter zero and repeat nonces,
// which breaks AES-GCM. Keep a Sender for as long as its epoch is stored, even while the peer is away. Do not
// create a Sender for an epoch that the Inbox refuses with ErrEpochRemoved. After a restart, the new boot
// nonce gives new keys. Protocol 4.5 and 4.8.
type Sender struct {
	headerCipher cipher.Block
	hint         [wire.HintSize]byte

	mu      sync.Mutex
	chain   chain
	aead    cipher.AEAD     // cipher of the current generation; nil before the first datagram
	counter uint64          // counter of the next datagram
	nonce   [nonceSize]byte // a field, because a local variable would escape to the heap
}

// NewSender returns the sender from self to peer. shared is their 32-byte X25519 shared secret, which is not retained.
func NewSender(shared []byte, secret EpochSecret, cluster [32]byte, epoch uint64, self, peer Party) (*Sender, error) {
	headerCipher, err := newHeaderCipher(secret, cluster, epoch, peer.Key)
	if err != nil {
		return nil, err
	}
	s := &Sender{headerCipher: headerCipher}
	if s.chain, s.hint, err = newChain(shared, secret, cluster, epoch, self, peer); err != nil {
		return nil, err
	}
	return s, nil
}

// Seal appends a datagram of wire.DatagramSize(len(payload)) bytes to dst. It allocates only if the capacity
// of dst is too small. payload must not overlap that spare capacity. After an error, such as ErrTooLarge or
// ErrExhausted, it returns dst unchanged.
func (s *Sender) Seal(dst []byte, packet wire.PacketType, payload []byte) ([]byte, error) {
	return s.sealDatagram(dst, packet, payload, skipToDirect)
}

// SealForwarded is like Seal, for a datagram that another member forwards. The receiver sets Packet.MayBeForwarded.
func (s *Sender) SealForwarded(dst []byte, packet wire.PacketType, payload []byte) ([]byte, error) {
	return s.sealDatagram(dst, packet, payload, skipToForwarded)
}

// forwardedBits are all set in the counter of a forwarded datagram, and in no other counter. Protocol 5.13.
const forwardedBits = 0b1111

func isForwardedCounter(counter uint64) bool { return counter&forwardedBits == forwardedBits }

func skipToForwarded(counter uint64) uint64 { return counter | forwardedBits }

func skipToDirect(counter uint64) uint64 {
	if isForwardedCounter(counter) {
		return counter + 1
	}
	return counter
}

// sealDatagram implements Seal. skip must not lower the counter, because a nonce would repeat.
func (s *Sender) sealDatagram(
	dst []byte, packet wire.PacketType, payload []byte, skip func(counter uint64) uint64,
) ([]byte, error) {
	if !packet.IsKnown() {
		return dst, fmt.Errorf("unknown packet type %d", packet)
	}
	if len(payload) > wire.MaxPayload {
		return dst, ErrTooLarge
	}
	out := slices.Grow(dst, wire.DatagramSize(len(payload)))
	out = out[:len(dst)+wire.HeaderSize]
	out, err := wire.AppendPlaintext(out, payload)
	if err != nil {
		return dst, err
	}
	header := out[len(dst) : len(dst)+wire.HeaderSize]
	plaintext := out[len(dst)+wire.HeaderSize:]

	s.mu.Lock()
	defer s.mu.Unlock()
	s.counter = skip(s.counter)
	if s.counter >= wire.StopAfter {
		return dst, ErrExhausted
	}
	for s.chain.keyCount <= generationOf(s.counter) { // threat N11: the key changes, and the counter continues
		if s.aead, err = s.chain.nextKey(); err != nil {
			return dst, err
		}
	}
	wire.Header{Type: packet, Hint: s.hint, Counter: s.counter}.Put((*[wire.HeaderSize]byte)(header))
	s.headerCipher.Encrypt(header, header)
	putNonce(&s.nonce, s.counter)
	s.counter++
	return s.aead.Seal(out[:len(dst)+wire.HeaderSize], s.nonce[:], plaintext, header), nil
}

// SealedCount returns the number of datagrams sealed so far, including skipped counters.
func (s *Sender) SealedCount() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counter
}
