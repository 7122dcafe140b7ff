package transport

import (
	"crypto/tls"
	"net"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// PacketHandler handles the payload of a packet from a member. It runs on the receiving goroutines, possibly
// on several at once, and must not block. It returns an error only for a payload that no honest member sends.
type PacketHandler func(from *guard.Peer, kind wire.PacketType, payload []byte) error

// ItemHandler is like PacketHandler, but receives the signed items of a packet that contains a batch.
type ItemHandler func(from *guard.Peer, kind wire.PacketType, items [][]byte)

// HandlePackets registers the handler for the given packet types. It must be called before Start.
func (t *Transport) HandlePackets(handle PacketHandler, kinds ...wire.PacketType) {
	for _, kind := range kinds {
		t.handlers[kind] = handle
	}
}

// HandleItems registers the handler for packet types that contain a batch of signed items. It must be called
// before Start.
func (t *Transport) HandleItems(handle ItemHandler, kinds ...wire.PacketType) {
	t.HandlePackets(func(from *guard.Peer, kind wire.PacketType, payload []byte) error {
		items, err := kind.Batch().Parse(payload)
		if err == nil {
			handle(from, kind, items)
		}
		return err
	}, kinds...)
}

// StreamHandler serves a stream that a member has opened for one purpose. The transport closes the stream
// when the handler returns.
type StreamHandler func(conn net.Conn, member *guard.Peer) error

// HandleStreams registers the handler for streams with the given purpose. It must be called before Start.
func (t *Transport) HandleStreams(serve StreamHandler, purpose wire.Purpose) {
	t.streams[purpose] = serve
}

// certificateHandlers holds the functions that serve hosts which need a certificate. A nil function refuses.
type certificateHandlers struct {
	matchInvitation     func(preamble [wire.PreambleSize]byte) EnrollHandler
	renew, renewExpired func(request []byte) (answer []byte, err error)
}

// HandleEnrollments registers match, which returns the handler for a preamble that proves an invitation, or nil. Any
// unauthenticated peer can trigger a call of match. HandleEnrollments must be called before Start.
func (t *Transport) HandleEnrollments(match func(preamble [wire.PreambleSize]byte) EnrollHandler) {
	t.certificates.matchInvitation = match
}

// HandleRenewals registers the handlers for certificate requests. renew serves members. renewExpired serves nodes
// whose certificate has expired or whose issuer was revoked. HandleRenewals must be called before Start.
func (t *Transport) HandleRenewals(renew, renewExpired func(request []byte) (answer []byte, err error)) {
	t.certificates.renew, t.certificates.renewExpired = renew, renewExpired
}

// serveRequest passes a stream to the handler for its purpose, after the sync.
func (t *Transport) serveRequest(conn *tls.Conn, member *guard.Peer, purpose wire.Purpose) error {
	switch purpose {
	case wire.PurposeEpoch:
		return nil // the sync was all
	case wire.PurposeRenewal:
		return serveRenewal(conn, t.certificates.renew)
	}
	if serve := t.streams[purpose]; serve != nil {
		return serve(conn, member)
	}
	return wire.WriteRefusal(conn, wire.RefusedUnknown)
}

// registerOwnHandlers registers the handlers for the packet types that the transport handles itself.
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
		wire.PacketReverse:       t.handleReverse,
	} {
		t.HandlePackets(func(from *guard.Peer, _ wire.PacketType, payload []byte) error {
			return handle(from, payload)
		}, kind)
	}
}

// dispatchPacket passes a decrypted payload to the handler for its type. Without a handler
// it returns guard.ErrMalformed.
func (t *Transport) dispatchPacket(from *guard.Peer, kind wire.PacketType, payload []byte) error {
	if handle := t.handlers[kind]; handle != nil {
		return handle(from, kind, payload)
	}
	return guard.ErrMalformed
}
