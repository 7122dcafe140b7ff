// Package requests is what members ask of each other by a stream of its own: payloads that no datagram holds, events
// from a log, whom a keeper has let in. Long replies come the same way. Where no stream gets through, payloads come by
// packets, in parts.
//
// Each request bounds the memory that it takes at the member that is asked, and the time.
package requests

import (
	"context"
	"net"
	"time"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Service makes the requests of a node, and answers those of other members.
type Service struct {
	config Config
	parts  partsPulls

	replies   *slots.Quota[pki.Name] // that are being read from streams
	payloads  *slots.Quota[pki.Name] // that are being sent
	histories *slots.Quota[pki.Name] // likewise
}

// Config is what a Desk needs of its node.
type Config struct {
	Transport Transport
	// Payload returns a payload of this digest, nil if there is none here.
	Payload func(digest [32]byte) []byte
	// Reply takes a signed reply. An error says that it was not taken, and is told to nobody.
	Reply  func(from *guard.Peer, raw []byte) error
	Events Events
	// Enrollments returns whom this keeper has let in, and nothing if its list has this digest. Nil: this
	// node is no keeper.
	Enrollments func(digest [32]byte) (list []byte, err error)
}

// Events has the log of events.
type Events interface {
	// History has send called with the events of the log that a request is for. Expired events come in batches of their
	// own. It ends with the error of send.
	History(request wire.HistoryRequest, send func(items [][]byte, expired bool) error) error
}

// Transport opens streams to members, and sends them packets.
type Transport interface {
	// Visit opens a stream to a member for one purpose, and closes it when do has returned. All of it takes limit at
	// most.
	Visit(ctx context.Context, member *guard.Peer, purpose wire.Purpose, limit time.Duration, do func(conn net.Conn) error) error
	HandleStreams(serve transport.StreamHandler, purpose wire.Purpose)

	Send(to *guard.Peer, kind wire.PacketType, payload []byte) error
	HandlePackets(handle transport.PacketHandler, kinds ...wire.PacketType)

	// Dials reports whether a stream to a member can probably be opened, and NoteUndialled notes that none could.
	Dials(member *guard.Peer) bool
	NoteUndialled(name pki.Name)

	// Background runs f, whose context ends with the transport. It reports whether f was started.
	Background(f func(ctx context.Context)) bool
}

// frameTimeout is how long one frame may take, or a request with a short answer.
const frameTimeout = 15 * time.Second

// New returns the desk of a node, and registers it with the transport.
func New(config Config) *Service {
	d := &Service{
		config:    config,
		replies:   slots.NewQuota[pki.Name](maxReplies, repliesPerMember),
		payloads:  slots.NewQuota[pki.Name](maxPayloads, payloadsPerMember),
		histories: slots.NewQuota[pki.Name](maxHistories, 1),
	}
	t := config.Transport
	t.HandleStreams(d.servePayload, wire.PurposePayload)
	t.HandleStreams(d.serveReply, wire.PurposeReply)
	t.HandleStreams(d.serveHistory, wire.PurposeHistory)
	t.HandleStreams(d.serveEnrollments, wire.PurposeEnrollments)
	t.HandlePackets(d.answerParts, wire.PacketAskParts)
	t.HandlePackets(d.handlePart, wire.PacketPart)
	t.HandlePackets(d.handleOffer, wire.PacketOffer)
	return d
}
