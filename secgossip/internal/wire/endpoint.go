package wire

import (
	"encoding/binary"
	"fmt"
	"net/netip"
)

// appendEndpoint appends an address of 4 or 16 bytes and a port of 2 bytes to dst.

func appendEndpoint(dst []byte, endpoint netip.AddrPort) []byte {
	dst = append(dst, endpoint.Addr().AsSlice()...)
	return binary.BigEndian.AppendUint16(dst, endpoint.Port())
}

func parseEndpoint(raw []byte) (netip.AddrPort, error) {
	if len(raw) != 4+2 && len(raw) != 16+2 {
		return netip.AddrPort{}, fmt.Errorf("an endpoint of %d bytes", len(raw))
	}
	split := len(raw) - 2
	addr, _ := netip.AddrFromSlice(raw[:split]) // cannot fail for 4 or 16 bytes
	endpoint := netip.AddrPortFrom(addr, binary.BigEndian.Uint16(raw[split:]))
	return endpoint, checkEndpoint(endpoint)
}

// checkEndpoint returns an error unless endpoint is a unicast address in canonical form with a port. With a
// multicast or broadcast address, a member could direct traffic to many hosts.
func checkEndpoint(endpoint netip.AddrPort) error {
	addr := endpoint.Addr()
	broadcast := netip.AddrFrom4([4]byte{255, 255, 255, 255})
	switch {
	case !addr.IsValid(), addr.IsUnspecified(), addr.IsMulticast(), addr == broadcast:
		return fmt.Errorf("endpoint %v is not a unicast address", endpoint)
	case addr.Is4In6():
		return fmt.Errorf("endpoint %v is an IPv4-mapped IPv6 address", endpoint)
	case addr.Zone() != "":
		return fmt.Errorf("endpoint %v has a zone, which is valid on one host only", endpoint)
	case endpoint.Port() == 0:
		return fmt.Errorf("endpoint %v has no port", endpoint)
	}
	return nil
}
