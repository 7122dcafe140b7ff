package scale

import (
	"io"
	"net"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Message types of memberlist.
const (
	msgPing     = 0
	msgAck      = 2
	msgPushPull = 6
)

// These types copy the messages that memberlist does not export.
type (
	ping struct {
		SeqNo      uint32
		Node       string
		SourceAddr []byte
		SourcePort uint16
		SourceNode string
	}
	ack struct {
		SeqNo   uint32
		Payload []byte
	}
	pushPullHeader struct {
		Nodes, UserStateLen int
		Join                bool
	}
	nodeState struct {
		Name        string
		Addr        []byte
		Port        uint16
		Meta        []byte
		Incarnation uint32
		State       int
		Vsn         []uint8
	}
)

// appendMessage appends a message in memberlist's encoding.
func appendMessage[M ping | ack | pushPullHeader | nodeState](dst []byte, message M) []byte {
	var raw []byte
	codec.NewEncoderBytes(&raw, new(codec.MsgpackHandle)).MustEncode(message)
	return append(dst, raw...)
}

// answerPing acknowledges a probe. Another stub then probes the node, which is probed as often as it probes.
func (s *stub) answerPing(from *guard.Peer, _ wire.PacketType, payload []byte) error {
	packet, _ := wire.ParseGossip(payload)
	messages, err := guard.CheckPacket(packet.Packet, "")
	if err != nil || messages[0].Kind != guard.Probe || messages[0].Node != string(s.peer.Name) {
		return nil
	}
	s.sendGossip(from, appendMessage([]byte{msgAck}, ack{SeqNo: messages[0].Sequence}))
	other := s.randomStub()
	other.sendGossip(from, appendMessage([]byte{msgPing}, ping{
		SeqNo: 1, Node: string(from.Name), SourceNode: string(other.peer.Name),
		SourceAddr: other.peer.VirtualAddr.Addr().AsSlice(), SourcePort: guard.VirtualPort,
	}))
	return nil
}

func (s *stub) sendGossip(to *guard.Peer, packet []byte) {
	payload, _ := wire.Gossip{Packet: packet}.Append(nil)
	_ = s.transport.Send(to, wire.PacketGossip, payload)
}

// answerPushPulls reads each push/pull of memberlist, and reports that all stubs are alive.
func (s *stub) answerPushPulls() {
	for {
		select {
		case <-s.ctx.Done():
			return
		case conn := <-s.transport.StreamCh():
			if skipPushPull(conn) == nil {
				_, _ = conn.Write(s.states)
			}
			conn.Close()
		}
	}
}

// skipPushPull reads and discards the states of the real node.
func skipPushPull(conn net.Conn) error {
	if _, err := io.CopyN(io.Discard, conn, 1); err != nil { // the message type
		return err
	}
	decoder := codec.NewDecoder(conn, new(codec.MsgpackHandle))
	var header pushPullHeader
	if err := decoder.Decode(&header); err != nil {
		return err
	}
	for range header.Nodes {
		if err := decoder.Decode(new(nodeState)); err != nil {
			return err
		}
	}
	return nil
}
