package wire

import "fmt"

// A Forward wraps a sealed datagram that travels through a third member, because sender and receiver cannot
// reach each other. Protocol 5.13.
type Forward struct {
	Receiver [8]byte // OriginHint of the final receiver
	Datagram []byte
}

// Append appends the payload of a PacketForward to dst.
func (f Forward) Append(dst []byte) []byte {
	return append(append(dst, f.Receiver[:]...), f.Datagram...)
}

// ParseForward reads the payload of a PacketForward.
func ParseForward(payload []byte) (Forward, error) {
	size := len(payload) - len(Forward{}.Receiver)
	if size < MinDatagram || size > MaxForwardedDatagram || size%DatagramStep != 0 {
		return Forward{}, fmt.Errorf("forward: invalid length of %d bytes", len(payload))
	}
	return Forward{[8]byte(payload), payload[8:]}, nil
}
