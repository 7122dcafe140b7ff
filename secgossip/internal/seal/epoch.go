package seal

import (
	"crypto/cipher"
	"slices"
	"sync"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// An inboxEpoch holds the header cipher and the receivers of one epoch in an Inbox.
type inboxEpoch[P any] struct {
	number       uint64
	headerCipher cipher.Block
	fingerprint  [wire.HeaderSize]byte // distinguishes epochs with the same number

	// mu guards the maps. Only datagrams with a valid header take the lock. Copy-on-write maps would be too
	// slow: adding 4,096 peers to a new epoch would copy eight million entries.
	mu sync.RWMutex

	// byHint lists the peers for each hint. In the largest cluster, hints collide about once in 2^25 epochs.
	// Then each peer is tried, because otherwise two nodes would lose contact without a visible cause.
	byHint map[[wire.HintSize]byte][]*sendingPeer[P]

	// byKey also contains disabled peers, so that their replay windows are kept.
	byKey map[[32]byte]*sendingPeer[P]
}

// A sendingPeer pairs a receiver with the caller's handle for the peer. It is immutable.
type sendingPeer[P any] struct {
	receiver *Receiver
	handle   P
}

func newInboxEpoch[P any](number uint64, headerCipher cipher.Block) *inboxEpoch[P] {
	e := &inboxEpoch[P]{
		number:       number,
		headerCipher: headerCipher,
		byHint:       make(map[[wire.HintSize]byte][]*sendingPeer[P]),
		byKey:        make(map[[32]byte]*sendingPeer[P]),
	}
	// No sender encrypts this block, because its check bytes are not zero.
	fingerprinted := [wire.HeaderSize]byte{15: 1}
	headerCipher.Encrypt(e.fingerprint[:], fingerprinted[:])
	return e
}

// openDatagram decrypts a datagram whose header belongs to this epoch.
func (e *inboxEpoch[P]) openDatagram(scratch *scratch, header wire.Header, datagram, dst []byte) (Packet[P], Drop) {
	e.mu.RLock()
	peers := e.byHint[header.Hint] // existing elements never change, so the loop needs no lock
	e.mu.RUnlock()

	drop := DropSender
	for _, peer := range peers {
		var payload []byte
		payload, drop = peer.receiver.openDatagram(scratch, datagram, header.Counter)
		if drop == Accepted {
			dst = append(dst, payload...)
			payload = dst[len(dst)-len(payload):]
			return Packet[P]{
				Peer: peer.handle, Epoch: e.number, Type: header.Type, Payload: payload,
				MayBeForwarded: isForwardedCounter(header.Counter),
			}, Accepted
		}
	}
	return Packet[P]{}, drop
}

// addReceiver adds or enables a peer. An existing receiver of the peer is kept, with its replay window. The caller
// must call removeEarlierRun first.
func (e *inboxEpoch[P]) addReceiver(r *Receiver, handle P) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if old := e.byKey[r.peer.Key]; old != nil {
		e.removeHintLocked(old)
		r = old.receiver
	}
	peer := &sendingPeer[P]{receiver: r, handle: handle}
	e.byKey[r.peer.Key] = peer
	e.byHint[r.hint] = append(e.byHint[r.hint], peer)
}

// removeEarlierRun removes the receiver of the same node if it has another boot nonce. Its replay window is
// no longer needed, because the transport never derives keys for that nonce again.
func (e *inboxEpoch[P]) removeEarlierRun(peer Party) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if old := e.byKey[peer.Key]; old != nil && old.receiver.peer.Boot != peer.Boot {
		e.removeHintLocked(old)
		delete(e.byKey, peer.Key)
	}
}

// disablePeer stops accepting the peer's datagrams, but keeps its replay window.
func (e *inboxEpoch[P]) disablePeer(key [32]byte) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if old := e.byKey[key]; old != nil {
		e.removeHintLocked(old)
	}
}

func (e *inboxEpoch[P]) removeHintLocked(peer *sendingPeer[P]) {
	hint := peer.receiver.hint
	rest := slices.DeleteFunc(slices.Clone(e.byHint[hint]), func(p *sendingPeer[P]) bool { return p == peer })
	if len(rest) == 0 {
		delete(e.byHint, hint)
	} else {
		e.byHint[hint] = rest
	}
}
