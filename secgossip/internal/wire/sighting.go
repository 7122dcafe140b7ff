package wire

import (
	"encoding/binary"
	"errors"
	"net/netip"
)

// A Sighting reports a stream in the name of the receiver that came from an address outside the receiver's record. It
// is the payload of a PacketSighting. Protocol 5.15.
type Sighting struct {
	Millis uint64     // Millis of the stream's preamble
	Random [8]byte    // Random of the stream's preamble
	Source netip.Addr // the address that the stream came from
}

// sightingSize is the length of a Sighting in bytes.
const sightingSize = 8 + 8 + 16

// Append appends the payload to dst.
func (s Sighting) Append(dst []byte) []byte {
	source := s.Source.As16()
	return append(append(binary.BigEndian.AppendUint64(dst, s.Millis), s.Random[:]...), source[:]...)
}

// ParseSighting reads the payload of a PacketSighting.
func ParseSighting(payload []byte) (Sighting, error) {
	if len(payload) != sightingSize {
		return Sighting{}, errors.New("sighting: wrong length")
	}
	return Sighting{
		Millis: binary.BigEndian.Uint64(payload),
		Random: [8]byte(payload[8:]),
		Source: netip.AddrFrom16([16]byte(payload[16:])).Unmap(),
	}, nil
}
