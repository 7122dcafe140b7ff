package wire

import (
	"encoding/binary"
	"fmt"
)

// AuditHead identifies the latest record in a node's audit log. Other members store it, so that the node
// cannot rewrite its log unnoticed. It is the payload of a PacketAuditHead. Protocol 5.10.
type AuditHead struct {
	Number uint64 // number of the latest record, starting at 1
	Hash   [32]byte
}

// Append appends the payload of a PacketAuditHead to dst.
func (h AuditHead) Append(dst []byte) []byte {
	return append(binary.BigEndian.AppendUint64(dst, h.Number), h.Hash[:]...)
}

// ParseAuditHead reads the payload of a PacketAuditHead.
func ParseAuditHead(payload []byte) (AuditHead, error) {
	if len(payload) != AuditHeadSize {
		return AuditHead{}, fmt.Errorf("audit head: %d bytes, want %d", len(payload), AuditHeadSize)
	}
	h := AuditHead{Number: binary.BigEndian.Uint64(payload), Hash: [32]byte(payload[8:])}
	if h.Number == 0 {
		return AuditHead{}, fmt.Errorf("audit head: record number is zero")
	}
	return h, nil
}
