package seal

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Why an epoch or a peer was not added.
var (
	// ErrEpochKnown says that an epoch of this number is held.
	ErrEpochKnown = errors.New("epoch is already held")
	// ErrEpochUnknown says that no epoch of this number is held.
	ErrEpochUnknown = errors.New("epoch is not held")
	// ErrEpochRemoved says that the epoch was held and removed. Its windows are
	// gone, and whatever was recorded in it would open once more.
	ErrEpochRemoved = errors.New("epoch was removed before")
	// ErrTooManyEpochs says that wire.MaxEpochs are held.
	ErrTooManyEpochs = errors.New("too many epochs held")
	// ErrForeignReceiver says that a receiver was made for another node,
	// another start of this one, or another cluster.
	ErrForeignReceiver = errors.New("receiver does not belong to this inbox")
)

// An Inbox is the receiving side of a node: it finds out who sealed a datagram
// and opens it. P is what the caller knows its peers by. It is safe for
// concurrent use, and meant for a reader that never waits for a change.
type Inbox[P any] struct {
	cluster [32]byte
	self    Party

	epochs       atomic.Pointer[[]*inboxEpoch[P]] // newest first; never changed, only replaced
	spareScratch atomic.Pointer[scratch]          // for one reader: a third cheaper to take than from a pool
	scratch      sync.Pool                        // of *scratch, for a reader that finds none

	mu            sync.Mutex // for changes; Open does not take it
	removedEpochs removedEpochs
}

// Packet is an accepted datagram.
type Packet[P any] struct {
	Peer    P
	Epoch   uint64
	Type    wire.PacketType
	Payload []byte
}

// NewInbox makes an empty inbox for one start of a node.
func NewInbox[P any](cluster [32]byte, self Party) *Inbox[P] {
	in := &Inbox[P]{cluster: cluster, self: self}
	in.epochs.Store(new([]*inboxEpoch[P]))
	in.scratch.New = func() any { return new(scratch) }
	return in
}

// Open opens a datagram and appends its payload to dst; Opened.Payload is the
// part appended. It reads datagram only, and keeps none of it.
//
// What a stranger sends costs a comparison when its length is wrong and one AES
// block per epoch otherwise, no lock and no allocation. Nothing is allocated
// for any drop. Protocol 4.6.
func (in *Inbox[P]) Open(datagram, dst []byte) (opened Packet[P], drop Drop) {
	if len(datagram) < wire.MinDatagram || len(datagram) > wire.MaxDatagram || len(datagram)%wire.DatagramStep != 0 {
		return opened, DropSize
	}
	scratch := in.takeScratch()
	drop = DropHeader
	if epoch, header := in.decryptHeader(scratch, datagram); epoch != nil {
		opened, drop = epoch.open(scratch, header, datagram, dst)
	}
	in.releaseScratch(scratch)
	return opened, drop
}

// takeScratch returns memory for one datagram. The node has one reader, as a rule, and
// that one always finds the spare.
func (in *Inbox[P]) takeScratch() *scratch {
	if s := in.spareScratch.Swap(nil); s != nil {
		return s
	}
	return in.scratch.Get().(*scratch)
}

func (in *Inbox[P]) releaseScratch(s *scratch) {
	if !in.spareScratch.CompareAndSwap(nil, s) {
		in.scratch.Put(s)
	}
}

// decryptHeader finds the epoch whose door a datagram opens, nil for none.
//
// The door of one epoch opens by accident to one datagram of another in 2^37.
// Losing that one is no worse than what networks do.
func (in *Inbox[P]) decryptHeader(scratch *scratch, datagram []byte) (*inboxEpoch[P], wire.Header) {
	for _, epoch := range *in.epochs.Load() {
		epoch.headerCipher.Decrypt(scratch.header[:], datagram[:wire.HeaderSize])
		if header, ok := wire.ParseHeader(&scratch.header); ok {
			return epoch, header
		}
	}
	return nil, wire.Header{}
}

// AddEpoch adds an epoch without any peer. The secret is not kept.
func (in *Inbox[P]) AddEpoch(number uint64, secret EpochSecret) error {
	headerCipher, err := newHeaderCipher(secret, in.cluster, number, in.self.Key)
	if err != nil {
		return err
	}
	epoch := newInboxEpoch[P](number, headerCipher)

	in.mu.Lock()
	defer in.mu.Unlock()
	held := *in.epochs.Load()
	switch {
	case in.findLocked(number) != nil:
		return ErrEpochKnown
	case in.removedEpochs.has(number, epoch.fingerprint):
		return ErrEpochRemoved
	case len(held) >= wire.MaxEpochs:
		return ErrTooManyEpochs
	}
	held = append(slices.Clone(held), epoch)
	slices.SortFunc(held, func(a, b *inboxEpoch[P]) int { // newest first
		if a.number > b.number {
			return -1
		}
		return 1
	})
	in.epochs.Store(&held)
	return nil
}

// RemoveEpoch forgets an epoch with all its receivers. It cannot be added again.
func (in *Inbox[P]) RemoveEpoch(number uint64) {
	in.mu.Lock()
	defer in.mu.Unlock()
	epoch := in.findLocked(number)
	if epoch == nil {
		return
	}
	held := slices.DeleteFunc(slices.Clone(*in.epochs.Load()), func(e *inboxEpoch[P]) bool { return e == epoch })
	in.epochs.Store(&held)
	in.removedEpochs.add(number, epoch.fingerprint)
}

// AddPeer adds the receiver of a peer in one epoch. Open reports its datagrams
// as handle's.
//
// When the peer has restarted, its receivers from before go, in all epochs: what
// was sealed then opens no more. When it has not, and the inbox had a receiver
// for it in this epoch, even one removed since, that one stays with its window:
// a new one would accept everything again.
func (in *Inbox[P]) AddPeer(r *Receiver, handle P) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	if r.cluster != in.cluster || r.self != in.self {
		return ErrForeignReceiver
	}
	target := in.findLocked(r.epoch)
	if target == nil {
		return ErrEpochUnknown
	}
	for _, epoch := range *in.epochs.Load() {
		epoch.removeEarlierRun(r.peer)
	}
	target.add(r, handle)
	return nil
}

// SetBoot replaces the boot nonce of this node with a nonce that it has never had. It removes all receivers, and keeps
// the epochs.
func (in *Inbox[P]) SetBoot(boot [wire.BootSize]byte) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.self.Boot = boot
	var emptied []*inboxEpoch[P]
	for _, epoch := range *in.epochs.Load() {
		emptied = append(emptied, newInboxEpoch[P](epoch.number, epoch.headerCipher))
	}
	in.epochs.Store(&emptied)
}

// RemovePeer stops accepting what the node with this key sends, in all epochs.
func (in *Inbox[P]) RemovePeer(key [32]byte) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, epoch := range *in.epochs.Load() {
		epoch.disablePeer(key)
	}
}

func (in *Inbox[P]) findLocked(number uint64) *inboxEpoch[P] {
	for _, epoch := range *in.epochs.Load() {
		if epoch.number == number {
			return epoch
		}
	}
	return nil
}
