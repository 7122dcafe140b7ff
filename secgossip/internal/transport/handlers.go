package transport

import (
	"net"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// PacketHandler takes the payload of a packet that a member has sent. It runs where packets are received, on several
// goroutines at once, and must not block. An error says that no honest member sends such a payload.
type PacketHandler func(from *guard.Peer, kind wire.PacketType, payload []byte) error

// ItemHandler takes the signed items of such a packet.
type ItemHandler func(from *guard.Peer, kind wire.PacketType, items [][]byte)

// HandlePackets registers the handler of some types of packets. It is for the time before Start.
func (t *Transport) HandlePackets(handle PacketHandler, kinds ...wire.PacketType) {
	for _, kind := range kinds {
		t.handlers[kind] = handle
	}
}

// HandleItems registers the handler of some types of packets that carry signed items.
func (t *Transport) HandleItems(handle ItemHandler, kinds ...wire.PacketType) {
	t.HandlePackets(func(from *guard.Peer, kind wire.PacketType, payload []byte) error {
		items, err := kind.Batch().Parse(payload)
		if err == nil {
			handle(from, kind, items)
		}
		return err
	}, kinds...)
}

// StreamHandler serves a member that has opened a stream for one purpose. The stream is closed when it returns.
type StreamHandler func(conn net.Conn, member *guard.Peer) error

// HandleStreams registers the handler of streams for a purpose. It is for the time before Start.
func (t *Transport) HandleStreams(serve StreamHandler, purpose wire.Purpose) {
	t.streams[purpose] = serve
}

// registerOwnHandlers registers what the transport deals with itself.
func (t *Transport) registerOwnHandlers() {
	for kind, handle := range map[wire.PacketType]func(from *guard.Peer, payload []byte) error{
		wire.PacketForward:       t.handleForward,
		wire.PacketState:         t.handleState,
		wire.PacketPathChallenge: t.answerChallenge,
		wire.PacketPathResponse:  t.handleResponse,
		wire.PacketProbe:         t.answerProbe,
		wire.PacketEcho:          t.handleEcho,
		wire.PacketReport:        t.handleReport,
		wire.PacketSighting:      t.handleSighting,
	} {
		t.HandlePackets(func(from *guard.Peer, _ wire.PacketType, payload []byte) error { return handle(from, payload) }, kind)
	}
}

// dispatchPacket hands an opened payload to the part of the node that it is for.
func (t *Transport) dispatchPacket(from *guard.Peer, kind wire.PacketType, payload []byte) error {
	if handle := t.handlers[kind]; handle != nil {
		return handle(from, kind, payload)
	}
	return guard.ErrMalformed
}
