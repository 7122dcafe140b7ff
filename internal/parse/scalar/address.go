package scalar

import "net/netip"

// IsPublicIP reports whether the internet routes an address. The addresses behind a provider's NAT, 100.64/10 (RFC
// 6598), are not public.
func IsPublicIP(addr netip.Addr) bool {
	carrier := netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64}), 10)
	return addr.IsGlobalUnicast() && !addr.IsPrivate() && !carrier.Contains(addr.Unmap())
}
