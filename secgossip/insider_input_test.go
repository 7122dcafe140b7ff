package secgossip

import (
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/internal/test/memnet"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// frame is one frame of a stream.
type frame struct {
	kind wire.FrameType
	body []byte
}

// diallerFrames returns the dialler's side of a sync in which h offers nothing. clock is the time in its hello.
func (h *host) diallerFrames(purpose wire.Purpose, clock time.Time) []frame {
	hello := wire.Hello{Purpose: purpose, Record: h.node.localRecord.SignedRecord(), Time: clock}
	digest := make([]byte, 32)
	all := []frame{
		{wire.FrameHello, must(hello.Append(nil))(h.c.t)}, {wire.FrameTrustDigest, digest},
		{wire.FrameRevocationDigest, digest}, {wire.FrameIssuers, nil}, {wire.FrameRevocations, nil},
		{wire.FrameRoster, nil},
	}
	if purpose == wire.PurposeGossip {
		all = append(all, frame{wire.FrameClaims, digest}, frame{wire.FrameEpochs, nil},
			frame{wire.FrameClaims, digest})
	} else {
		all = append(all, frame{wire.FrameEpochs, nil})
	}
	all = append(all, frame{wire.FrameAck, h.node.ledger.State().Append(nil)})
	if purpose.IncludesRepair() {
		all = append(all, frame{wire.FrameSummary, make([]byte, 16)}, frame{wire.FrameRepair, nil})
	}
	return all
}

// rawStream is a stream whose answers are discarded.
type rawStream struct {
	net.Conn
	isClosed atomic.Bool
}

// dialRaw opens a TLS connection with the key of h, and discards all answers. The connection outlasts the node of h.
func (h *host) dialRaw(to *host) *rawStream {
	t := h.c.t
	raw := must(h.c.net.Host(h.addr.Addr()).Dial(t.Context(), to.addr))(t)
	preamble := wire.NewPreamble(nodeKeys{&to.node.config}.PreambleMAC, h.c.root.Trust().Cluster(),
		wire.NodeTarget(to.name), time.Now(), [8]byte([]byte(rand.Text())))
	must(raw.Write(preamble.Append(nil)))(t)
	conn := tls.Client(raw, tlsOf(h))
	if err := conn.Handshake(); err != nil {
		t.Fatal(err)
	}
	stream := &rawStream{Conn: conn}
	go func() {
		_, _ = io.Copy(io.Discard, conn)
		stream.isClosed.Store(true)
	}()
	return stream
}

// answerRaw makes a host dial an address at which h sends these frames.
func (h *host) answerRaw(to *host, frames []frame) error {
	address := netip.MustParseAddrPort("198.51.100.9:7946")
	listener := must(h.c.net.Host(address.Addr()).Listen(address))(h.c.t)
	defer listener.Close()
	go func() {
		raw, err := listener.Accept()
		if err != nil {
			return
		}
		defer raw.Close()
		_, _ = io.ReadFull(raw, make([]byte, wire.PreambleSize))
		conn := tls.Server(raw, tlsOf(h))
		_ = conn.Handshake()
		go io.Copy(io.Discard, conn)
		sendFrames(conn, frames...)
	}()
	conn, err := to.node.transport.DialAddressTimeout(memberlist.Address{Addr: address.String()}, time.Second)
	if err == nil {
		conn.Close()
	}
	return err
}

func sendFrames(conn net.Conn, frames ...frame) {
	for _, f := range frames {
		_ = wire.WriteFrame(conn, f.kind, f.body) // the receiver may refuse
	}
	time.Sleep(time.Millisecond)
}

// datagramsTo returns a function that sends datagrams with the keys of h, its present epoch and a boot nonce. The
// function still works after h has stopped.
func (h *host) datagramsTo(to *host, boot [wire.BootSize]byte) func(wire.PacketType, []byte) {
	t, epoch := h.c.t, h.file.Keyring().Primary()
	shared := must(h.identity.Agreement.Agree(to.identity.Agreement.Public()))(t)
	sender := must(seal.NewSender(shared, epoch.Secret, h.c.root.Trust().Cluster(), epoch.Number,
		seal.Party{Key: h.signingKey(), Boot: boot},
		seal.Party{Key: to.signingKey(), Boot: to.node.localRecord.Boot()}))(t)
	return func(kind wire.PacketType, payload []byte) {
		h.c.net.Inject(memnet.Datagram{From: h.addr, To: to.addr, Data: must(sender.Seal(nil, kind, payload))(t)})
	}
}

// recordWith returns the host's current record after change, signed again.
func (h *host) recordWith(change func(*wire.Record)) []byte {
	record := must(wire.ParseRecord(h.node.localRecord.SignedRecord()))(h.c.t).Record
	change(&record)
	return must(wire.SignRecord(h.identity.Signing, h.c.root.Trust().Cluster(), record))(h.c.t)
}

// showRun gives another host a newer record of h, as a sync does. Run 0 is the real run. It returns the boot nonce.
func (h *host) showRun(to *host, run uint32) [wire.BootSize]byte {
	boot := h.node.localRecord.Boot()
	binary.BigEndian.PutUint32(boot[4:], binary.BigEndian.Uint32(boot[4:])+run)
	to.node.failureReports.AddEvidence([][]byte{h.recordWith(func(r *wire.Record) {
		r.Sequence, r.Boot = to.peer(h).Record.Sequence+2, boot
	})})
	return boot
}

// directProbe returns memberlist's ping for a node.
func directProbe(about string, by *host) string {
	source := by.peer(by).VirtualAddr.Addr().As16()
	return "\x00\x85\xa4Node" + msgpackString(about) + "\xa5SeqNo\x00\xaaSourceAddr\xb0" + string(source[:]) +
		"\xaaSourceNode" + msgpackString(by.name) + "\xaaSourcePort\xcd\x1f\x0a"
}
