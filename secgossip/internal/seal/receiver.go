package seal

import (
	"crypto/cipher"
	"sync"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A Receiver decrypts the datagrams of one peer in one epoch, and rejects replays. It is used through an Inbox.
type Receiver struct {
	cluster          [32]byte
	epoch            uint64
	localParty, peer Party
	hint             [wire.HintSize]byte

	mu     sync.Mutex
	window window
	chain  chain
	keys   [keyGenerationCount]cipher.AEAD // indexed by generation; nil: not derived yet, or discarded
}

// NewReceiver returns the receiver for datagrams from peer to self. shared, secret, cluster and epoch must be
// the same as for the peer's Sender.
func NewReceiver(
	shared []byte, secret EpochSecret, cluster [32]byte, epoch uint64, self, peer Party,
) (*Receiver, error) {
	r := &Receiver{cluster: cluster, epoch: epoch, localParty: self, peer: peer}
	var err error
	if r.chain, r.hint, err = newChain(shared, secret, cluster, epoch, peer, self); err != nil {
		return nil, err
	}
	return r, nil
}

// keyLocked returns the key for a counter that has passed the replay check, or nil. It derives later
// generations on demand. It discards no earlier key, because any member can forge a header with a high counter.
func (r *Receiver) keyLocked(counter uint64) cipher.AEAD {
	for r.chain.keyCount <= generationOf(counter) {
		key, err := r.chain.nextKey()
		if err != nil {
			return nil // cannot happen, because the key length is fixed
		}
		r.keys[r.chain.keyCount-1] = key
	}
	return r.keys[generationOf(counter)]
}

// markLocked records the counter of an authentic datagram. It discards all keys older than the previous
// generation, because their counters are outside the replay window.
func (r *Receiver) markLocked(counter uint64) {
	r.window.mark(counter)
	if g := generationOf(counter); g > 1 {
		clear(r.keys[:g-1])
	}
}

// openDatagram decrypts a datagram whose header contains counter. The payload points into scratch. The lock covers
// the replay check and the update of the window, so only one of two concurrent copies is accepted.
func (r *Receiver) openDatagram(scratch *scratch, datagram []byte, counter uint64) ([]byte, Drop) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if counter >= wire.StopAfter || !r.window.isCounterFresh(counter) {
		return nil, DropReplay
	}
	header, sealed := datagram[:wire.HeaderSize], datagram[wire.HeaderSize:]
	putNonce(&scratch.nonce, counter)
	key := r.keyLocked(counter)
	if key == nil {
		return nil, DropSeal
	}
	plaintext, err := key.Open(scratch.plaintext[:0], scratch.nonce[:], sealed, header)
	if err != nil {
		return nil, DropSeal
	}
	r.markLocked(counter)
	payload, ok := wire.ParsePlaintext(plaintext)
	if !ok {
		return nil, DropPlaintext
	}
	return payload, Accepted
}

// scratch is the working memory for opening one datagram. It is reused, so that dropped datagrams cause no allocation.
type scratch struct {
	plaintext [wire.MaxDatagram]byte // first field, so that AES blocks are aligned with cache lines
	header    [wire.HeaderSize]byte
	nonce     [nonceSize]byte
}
