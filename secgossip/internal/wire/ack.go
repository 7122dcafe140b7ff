package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// An Ack is the epoch state of a node. In a sync, a node sends an Ack to signal that it will request no more
// secrets. An Ack is also the payload of a PacketState.
type Ack struct {
	LowestEpoch  uint64 // lowest stored epoch; 0 for none
	HighestEpoch uint64 // highest stored epoch; 0 for none
	PrimaryEpoch uint64 // epoch that the node uses for sealing; 0 for none
	SealedCount  uint64 // datagrams sealed in the primary epoch during this run, for all peers
}

// Append appends the body of a FrameAck, or the payload of a PacketState, to dst.
func (a Ack) Append(dst []byte) []byte {
	for _, number := range []uint64{a.LowestEpoch, a.HighestEpoch, a.PrimaryEpoch, a.SealedCount} {
		dst = binary.BigEndian.AppendUint64(dst, number)
	}
	return dst
}

// ParseAck reads the body of a FrameAck, or the payload of a PacketState.
func ParseAck(body []byte) (Ack, error) {
	if len(body) != AckSize {
		return Ack{}, fmt.Errorf("ack: %d bytes, want %d", len(body), AckSize)
	}
	a := Ack{
		LowestEpoch: binary.BigEndian.Uint64(body), HighestEpoch: binary.BigEndian.Uint64(body[8:]),
		PrimaryEpoch: binary.BigEndian.Uint64(body[16:]), SealedCount: binary.BigEndian.Uint64(body[24:]),
	}
	if a.PrimaryEpoch > a.HighestEpoch ||
		a.PrimaryEpoch > 0 && a.PrimaryEpoch < a.LowestEpoch || a.LowestEpoch > a.HighestEpoch {
		return Ack{}, errors.New("ack: primary epoch is outside the stored epochs")
	}
	return a, nil
}
