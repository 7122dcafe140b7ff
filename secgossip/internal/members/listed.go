package members

import (
	"net/netip"
	"slices"

	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// sitePrefixBits is the length of the IPv6 prefix that a home or a cloud network usually gets.
const sitePrefixBits = 56

// listedEndpoint returns the endpoint of a member for lists of hosts. Gossip uses the address family of the first
// contact, which changes across restarts. So a list uses the family that the member advertises first, if this host has
// that family too. A private endpoint replaces the endpoint in use only if both hosts have the IPv6 prefix of one site.
func listedEndpoint(inUse netip.AddrPort, advertised, own []netip.AddrPort) netip.AddrPort {
	if len(advertised) == 0 || inUse.Addr().Is4() == advertised[0].Addr().Is4() {
		return inUse
	}
	hasFamily := func(e netip.AddrPort) bool {
		return e.Addr().Is4() == advertised[0].Addr().Is4() && e.Addr().IsGlobalUnicast()
	}
	if !slices.ContainsFunc(own, hasFamily) {
		return inUse
	}
	isSameSite := slices.ContainsFunc(advertised, func(theirs netip.AddrPort) bool {
		site := netip.PrefixFrom(theirs.Addr(), sitePrefixBits) // invalid for IPv4, and then contains no address
		return slices.ContainsFunc(own, func(e netip.AddrPort) bool { return site.Contains(e.Addr()) })
	})
	for _, endpoint := range advertised {
		// Many hosts have the same address on a local bridge, such as Docker's.
		if hasFamily(endpoint) && (isSameSite || scalar.IsPublicIP(endpoint.Addr())) && !slices.Contains(own, endpoint) {
			return endpoint
		}
	}
	return inUse
}
