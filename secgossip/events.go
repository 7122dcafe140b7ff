package secgossip

import (
	"context"
	"crypto/ed25519"

	"github.com/secgossip/secgossip/secgossip/internal/events"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Event is a user event that was verified: who fired it, what it says, and for whom.
//
//	ID        [16]byte  chosen by the client, unique among its events
//	Name      string
//	Payload   []byte    of one beside the event nil until it is delivered
//	LTime     uint64    the same number on every node; grows with time
//	Issued    time.Time
//	Expires   time.Time
//	Coalesce  bool
//	Nodes     []string  names of the nodes it is for; empty: all
//	Principal string    name of the client that signed it
//	ClientKey [32]byte  its Ed25519 key
//	TokenID   [16]byte  the token it was fired with
//	Raw       []byte    as it was signed, for whoever checks it again; not to be changed
//	Origin    string    name of the node that took it in from the client
//	Digest    [32]byte  SHA-256 of a payload that travels beside the event
//	Size      int       the bytes of that payload; 0 when there is none
//	Together  []Event   the single events, if the client signed several as this one; see Each
//	For       func(node string, tags map[string]string) bool
//
// For reports whether it is meant for a node of that name and those tags. Nil goes by Nodes
// alone.
type Event = events.Event

// What Fire and Follow may return.
var (
	// ErrBusy says that events come faster than this node can take them in. The event was
	// not accepted; firing it again later is safe.
	ErrBusy = events.ErrBusy

	// ErrTooLarge says that an event does not fit one datagram. A shorter payload fits, or
	// a token with fewer grants: the token travels with the event.
	ErrTooLarge = events.ErrTooLarge

	// ErrPayload says that the payload that was handed over is not the one that the event
	// announces.
	ErrPayload = events.ErrPayload

	// ErrTogether says that a client signed several events as one, and that a member would
	// not take them: its version of the protocol is older. Each can be signed by itself.
	ErrTogether = events.ErrTogether
	// ErrPunctuation says that a member of an older version would refuse an event or query, because its
	// name or a grant of its client holds ':' or '@'.
	ErrPunctuation = events.ErrPunctuation

	// ErrNotYours says that a client handed in an event that another one signed.
	ErrNotYours = events.ErrNotYours

	// ErrStale says that an event was issued before this node began its journal, so that it
	// does not know what it accepted before: its journal is in memory, lost or damaged.
	ErrStale = events.ErrStale

	// ErrDuplicate says that this very event was accepted before.
	ErrDuplicate = events.ErrDuplicate
)

// Fire takes in an event from the client with the given key, spreads it and
// delivers it here if it is for us. On return the event is on disk and on its
// way. Errors: ErrNotYours, ErrBusy, ErrDuplicate, and what the verifier says.
func (n *Node) Fire(raw []byte, client ed25519.PublicKey) (Event, error) {
	return n.events.Fire(raw, nil, client)
}

// FireLarge is Fire for an event with a payload beside it, which is on disk as well on
// return. Errors: ErrPayload too.
func (n *Node) FireLarge(raw, payload []byte, client ed25519.PublicKey) (Event, error) {
	return n.events.Fire(raw, payload, client)
}

// FireAll is Fire for many events, in their order, and returns an error or nil for each. When
// the node is busy, it takes in none of those behind, so that they can be fired again in order.
func (n *Node) FireAll(raws [][]byte, client ed25519.PublicKey) []error {
	return n.events.FireAll(raws, client)
}

// TakesTogether reports whether a client may sign several events as one, because every member
// understands that.
func (n *Node) TakesTogether() bool { return n.members.Understand(wire.SignedBatches) }

// Follow waits until each live member that an event is for has said that it has the
// event, payload and all, and calls said with each of them as it comes, from this
// goroutine. It ends with ctx, with what said returns, when the event expires, or when all
// have; then it names those that have not said so, and those that the client named and
// that are not alive, ascending. The client must have signed the event. targets, which may
// be nil, is first told who is waited for.
func (n *Node) Follow(ctx context.Context, raw []byte, client ed25519.PublicKey, targets func([]string), said func(node string) error) (missing []string, err error) {
	return n.events.Follow(ctx, raw, client, targets, said)
}

// Acknowledge says that events, by their Key, need not be delivered again after a restart.
// It is for observers of a node whose Config.Acknowledged is set.
func (n *Node) Acknowledge(keys ...[16]byte) { n.events.Acknowledge(keys...) }
