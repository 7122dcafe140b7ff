package wire

import (
	"crypto/subtle"
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"
)

// preambleLabel is what a knock's MAC is for.
const preambleLabel = "secgossip/1 knock"

// A Preamble is what a dialler sends first: proof that it belongs to the cluster,
// cheap to check, fresh, and for one listener. It is comparable, so that a
// listener can remember the ones it has seen; without that memory it could be
// sent again. Protocol 7.1.
type Preamble struct {
	Millis uint64  // milliseconds since 1970
	Random [8]byte // tells two knocks of one millisecond apart
	MAC    [16]byte
}

// A MAC computes HMAC-SHA256 under the cluster's knock key. The key stays where
// it is.
type MAC func(data []byte) [32]byte

// A Target is whom a knock is for. It is in the MAC and not on the wire: the
// listener knows who it is. So a knock recorded on its way to one listener opens
// nothing at another.
type Target []byte

// NodeTarget is the node of that name, wherever it is reached.
func NodeTarget(name string) Target { return append(Target{1}, name...) }

// EndpointTarget is any node at an address and port. A dialler that joins by an address
// knows no more.
func EndpointTarget(endpoint netip.AddrPort) Target {
	addr := endpoint.Addr().WithZone("").As16() // IPv4 as ::ffff:a.b.c.d
	return binary.BigEndian.AppendUint16(append(Target{2}, addr[:]...), endpoint.Port())
}

// PortCheckTarget returns the target of a knock that only checks whether the node of that name accepts connections.
func PortCheckTarget(name string) Target { return append(Target{3}, name...) }

// NewPreamble makes a knock for one listener of one cluster at a time. random is
// fresh randomness.
func NewPreamble(mac MAC, cluster [32]byte, target Target, now time.Time, random [8]byte) Preamble {
	k := Preamble{Millis: uint64(now.UnixMilli()), Random: random}
	k.MAC = k.computeMAC(mac, cluster, target)
	return k
}

// IsFor reports whether k was made with the key behind mac, for this cluster and one of the
// things that the listener is. Ask it first, and only then what Ahead says, which must be within
// KnockTolerance: no byte of a stranger decides anything.
func (k Preamble) IsFor(listener []Target, mac MAC, cluster [32]byte) bool {
	right := 0
	for _, target := range listener {
		want := k.computeMAC(mac, cluster, target)
		right |= subtle.ConstantTimeCompare(k.MAC[:], want[:])
	}
	return right == 1
}

// ClockOffset is how far the dialler's clock was ahead of now, and a century at most.
func (k Preamble) ClockOffset(now time.Time) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	local := uint64(now.UnixMilli())
	apart := max(k.Millis, local) - min(k.Millis, local)
	ahead := time.Duration(min(apart, uint64(century.Milliseconds()))) * time.Millisecond
	if k.Millis < local {
		return -ahead
	}
	return ahead
}

// computeMAC is the first half of HMAC(key, label || cluster || time || random || target).
func (k Preamble) computeMAC(mac MAC, cluster [32]byte, target Target) [16]byte {
	data := append([]byte(preambleLabel), cluster[:]...)
	data = binary.BigEndian.AppendUint64(data, k.Millis)
	data = append(data, k.Random[:]...)
	sum := mac(append(data, target...))
	return [16]byte(sum[:16])
}

// Append appends the KnockSize bytes of the knock to dst.
func (k Preamble) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, k.Millis)
	dst = append(dst, k.Random[:]...)
	return append(dst, k.MAC[:]...)
}

// ParsePreamble reads a knock of KnockSize bytes. Every value of them is a knock,
// until IsFor.
func ParsePreamble(raw []byte) (Preamble, error) {
	if len(raw) != PreambleSize {
		return Preamble{}, fmt.Errorf("knock: %d bytes, want %d", len(raw), PreambleSize)
	}
	return Preamble{
		Millis: binary.BigEndian.Uint64(raw),
		Random: [8]byte(raw[8:16]),
		MAC:    [16]byte(raw[16:32]),
	}, nil
}
