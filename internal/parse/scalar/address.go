package scalar

import (
	"net/netip"

	"github.com/secgossip/secgossip/internal/parse/pattern"
)

// IsPublicIP reports whether the internet routes an address. The addresses behind a provider's NAT, 100.64/10 (RFC
// 6598), are not public.
func IsPublicIP(addr netip.Addr) bool {
	carrier := netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64}), 10)
	return addr.IsGlobalUnicast() && !addr.IsPrivate() && !carrier.Contains(addr.Unmap())
}

// plainZonePattern matches the usual names and the numbers of network interfaces.
var plainZonePattern = pattern.New(`^[\w.-]{0,15}$`)

// DropOddZone returns addr without its IPv6 zone, unless the zone is the plain name of an interface. Package netip
// accepts any text as a zone, also several lines.
func DropOddZone(addr netip.Addr) netip.Addr {
	if plainZonePattern().MatchString(addr.Zone()) {
		return addr
	}
	return addr.WithZone("")
}
