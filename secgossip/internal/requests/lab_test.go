package requests

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// node is a Service with a fake transport that uses pipes as streams. It also holds the data that the Service
// serves.
type node struct {
	*Service
	peer    *guard.Peer
	peers   map[pki.Name]*node
	streams map[wire.Purpose]transport.StreamHandler
	packets map[wire.PacketType]transport.PacketHandler

	isRefusing bool // dials to this node are refused
	isSilent   bool // dials and packets to this node are dropped silently
	isLossy    bool // one packet in twenty is lost, and the rest are delayed

	mu             sync.Mutex
	payload        func() []byte
	queuedPayloads [][]byte // payloads to serve, one per request
	requestCount   int
	replies        [][]byte
	isFull         bool // all replies are refused
	log            [][]byte
	eventDelay     time.Duration // delay before each event of the log
}

// withPair runs a test with two members in virtual time.
func withPair(t *testing.T, story func(t *testing.T, a, b *node)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		all := make(map[pki.Name]*node)
		for _, name := range []pki.Name{"a", "b"} {
			n := &node{
				peer:    &guard.Peer{Name: name, Record: wire.Record{Boot: wire.NewBootNonce([8]byte{}, wire.Version{Minor: wire.Minor})}},
				peers:   all,
				streams: make(map[wire.Purpose]transport.StreamHandler), packets: make(map[wire.PacketType]transport.PacketHandler),
			}
			n.Service = New(Config{Transport: n, Source: n})
			all[name] = n
		}
		story(t, all["a"], all["b"])
	})
}

func (n *node) HandleStreams(serve transport.StreamHandler, purpose wire.Purpose) {
	n.streams[purpose] = serve
}

func (n *node) HandlePackets(handle transport.PacketHandler, kinds ...wire.PacketType) {
	for _, kind := range kinds {
		n.packets[kind] = handle
	}
}

// open returns a stream to a member, in the state after the dial and the sync.
func (n *node) open(ctx context.Context, to *guard.Peer, purpose wire.Purpose) (net.Conn, error) {
	at := n.peers[to.Name]
	if at.isSilent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if at.isRefusing {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		if far.SetDeadline(time.Now().Add(frameTimeout)) == nil {
			_ = at.streams[purpose](far, n.peer) // the real transport logs this error
		}
	}()
	return near, nil
}

func (n *node) WithStream(ctx context.Context, to *guard.Peer, purpose wire.Purpose, limit time.Duration, do func(net.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := n.open(ctx, to, purpose)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	return do(conn)
}

func (n *node) Send(to *guard.Peer, kind wire.PacketType, payload []byte) error {
	at := n.peers[to.Name]
	if at.isSilent || at.isLossy && rand.IntN(20) == 0 {
		return nil
	}
	go func() {
		if at.isLossy {
			time.Sleep(10*time.Millisecond + rand.N(50*time.Millisecond))
		}
		_ = at.packets[kind](n.peer, kind, payload)
	}()
	return nil
}

func (n *node) CanDial(*guard.Peer) bool   { return true }
func (n *node) RecordDialFailure(pki.Name) {}

func (n *node) RunInBackground(f func(context.Context)) bool {
	go f(context.Background())
	return true
}

func (*node) HasEnrollments() bool                 { return false }
func (*node) Enrollments([32]byte) ([]byte, error) { return nil, nil }

func (n *node) Payload([32]byte) []byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.requestCount++
	if n.payload != nil {
		return n.payload()
	}
	if len(n.queuedPayloads) == 0 {
		return nil
	}
	next := n.queuedPayloads[0]
	n.queuedPayloads = n.queuedPayloads[1:]
	return next
}

func (n *node) ReceiveReply(_ *guard.Peer, raw []byte) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isFull {
		return ErrNotTaken
	}
	n.replies = append(n.replies, raw)
	return nil
}

// History sends all events of the log, the first one as expired.
func (n *node) History(_ wire.HistoryRequest, send func(items [][]byte, expired bool) error) error {
	for i, item := range n.log {
		time.Sleep(n.eventDelay)
		if err := send([][]byte{item}, i == 0); err != nil {
			return err
		}
	}
	return nil
}
