package wire

import "fmt"

// A ReplyAck confirms that a reply to a query has arrived, so that the replying node does not send it again.
// It is the payload of a PacketReplyAck. Protocol 5.7.
type ReplyAck struct {
	Query [QueryIDSize]byte
	Kind  uint8 // the kind of the reply
}

// maxReplyKind is the highest kind of reply. Package internal/reply defines the kinds.
const maxReplyKind = 6

// Append appends the payload of a PacketReplyAck to dst.
func (a ReplyAck) Append(dst []byte) []byte {
	return append(append(dst, a.Query[:]...), a.Kind)
}

// ParseReplyAck reads the payload of a PacketReplyAck.
func ParseReplyAck(payload []byte) (ReplyAck, error) {
	if len(payload) != ReplyAckSize {
		return ReplyAck{}, fmt.Errorf("reply ack: %d bytes, want %d", len(payload), ReplyAckSize)
	}
	t := ReplyAck{Query: [QueryIDSize]byte(payload), Kind: payload[QueryIDSize]}
	if t.Kind == 0 || t.Kind > maxReplyKind {
		return ReplyAck{}, fmt.Errorf("reply ack: unknown kind %d", t.Kind)
	}
	return t, nil
}
