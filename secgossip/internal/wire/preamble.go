package wire

import (
	"crypto/subtle"
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"
)

// preambleLabel is the domain separation label for the MAC of a preamble.
const preambleLabel = "secgossip/1 knock"

// A Preamble is the first message on a TCP connection, before TLS. It is a cheap proof that the dialler knows
// a cluster secret, bound to a time and to one listener. The type is comparable, so that a listener can store
// preambles to reject replays. Protocol 7.1.
//
//	 0                8                16                              32
//	+----------------+----------------+-------------------------------+
//	| milliseconds   | random         | MAC, first 16 bytes           |
//	+----------------+----------------+-------------------------------+
type Preamble struct {
	Millis uint64  // Unix milliseconds
	Random [8]byte // distinguishes preambles of the same millisecond
	MAC    [16]byte
}

// A MAC computes HMAC-SHA256 under the cluster's preamble key, without exposing the key.
type MAC func(data []byte) [32]byte

// A Target identifies the listener for which a preamble is made. The MAC covers the target, but the target is
// not sent. So a recorded preamble is invalid at every other listener.
type Target []byte

// NodeTarget returns the target for the node with that name, at any address.
func NodeTarget(name string) Target { return append(Target{1}, name...) }

// EndpointTarget returns the target for any node at an endpoint. A join uses it, because the name of the seed
// is not known.
func EndpointTarget(endpoint netip.AddrPort) Target {
	addr := endpoint.Addr().WithZone("").As16() // IPv4 as ::ffff:a.b.c.d
	return binary.BigEndian.AppendUint16(append(Target{2}, addr[:]...), endpoint.Port())
}

// PortCheckTarget returns the target of a preamble that only checks whether the node with that
// name accepts connections.
func PortCheckTarget(name string) Target { return append(Target{3}, name...) }

// NewPreamble returns a preamble for one target in one cluster at the time now. random must be fresh random bytes,
// except in a port check.
func NewPreamble(mac MAC, cluster [32]byte, target Target, now time.Time, random [8]byte) Preamble {
	k := Preamble{Millis: uint64(now.UnixMilli()), Random: random}
	k.MAC = k.computeMAC(mac, cluster, target)
	return k
}

// IsFor reports whether the MAC of p is valid for this cluster and one of the listener's targets. Call it
// before you compare ClockOffset with PreambleTolerance, so that unauthenticated bytes influence no decision.
func (p Preamble) IsFor(listener []Target, mac MAC, cluster [32]byte) bool {
	right := 0
	for _, target := range listener {
		want := p.computeMAC(mac, cluster, target)
		right |= subtle.ConstantTimeCompare(p.MAC[:], want[:])
	}
	return right == 1
}

// ClockOffset returns how far the timestamp of p is ahead of now. The result is limited to 100 years in each direction.
func (p Preamble) ClockOffset(now time.Time) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	local := uint64(now.UnixMilli())
	apart := max(p.Millis, local) - min(p.Millis, local)
	ahead := time.Duration(min(apart, uint64(century.Milliseconds()))) * time.Millisecond
	if p.Millis < local {
		return -ahead
	}
	return ahead
}

// computeMAC returns the first half of HMAC(key, label || cluster || time || random || target).
func (p Preamble) computeMAC(mac MAC, cluster [32]byte, target Target) [16]byte {
	data := append([]byte(preambleLabel), cluster[:]...)
	data = binary.BigEndian.AppendUint64(data, p.Millis)
	data = append(data, p.Random[:]...)
	sum := mac(append(data, target...))
	return [16]byte(sum[:16])
}

// Append appends the PreambleSize bytes of the preamble to dst.
func (p Preamble) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, p.Millis)
	dst = append(dst, p.Random[:]...)
	return append(dst, p.MAC[:]...)
}

// ParsePreamble reads a preamble. It checks only the length; IsFor checks the content.
func ParsePreamble(raw []byte) (Preamble, error) {
	if len(raw) != PreambleSize {
		return Preamble{}, fmt.Errorf("preamble: %d bytes, want %d", len(raw), PreambleSize)
	}
	return Preamble{
		Millis: binary.BigEndian.Uint64(raw),
		Random: [8]byte(raw[8:16]),
		MAC:    [16]byte(raw[16:32]),
	}, nil
}
