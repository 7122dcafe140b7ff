package service

import (
	"net/netip"
	"slices"

	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/pki"
)

// keeperAddresses holds the addresses from which a keeper chooses the addresses of an invitation.
type keeperAddresses struct {
	advertised   []netip.AddrPort
	unadvertised []netip.AddrPort // see secgossip.Node.ListUnadvertised
	rpcListener  netip.AddrPort
}

// listFor returns the addresses for the invitation of a host or a client, in order of preference. The advertised
// addresses come first, because the operator has chosen them. The invitation omits those beyond enroll.MaxAddresses.
func (k keeperAddresses) listFor(kind pki.Kind) []netip.AddrPort {
	gossip := appendMissing(k.advertised, k.unadvertised)
	if kind != pki.KindClient {
		return gossip
	}
	return append(k.listRPCAddresses(), gossip...)
}

// maxAdvertisedForRPC limits the advertised addresses that an invitation has with the RPC port. It leaves room for the
// gossip port.
const maxAdvertisedForRPC = 2

// listRPCAddresses returns the addresses at which other machines reach the RPC port.
func (k keeperAddresses) listRPCAddresses() (all []netip.AddrPort) {
	bound := k.rpcListener.Addr()
	if bound.IsGlobalUnicast() {
		return []netip.AddrPort{k.rpcListener}
	}
	if !bound.IsUnspecified() {
		return nil
	}
	for _, addr := range appendMissing(k.advertised[:min(len(k.advertised), maxAdvertisedForRPC)], k.unadvertised) {
		all = append(all, netip.AddrPortFrom(addr.Addr(), k.rpcListener.Port()))
	}
	all = slices.Compact(all)
	return all[:min(len(all), enroll.MaxAddresses-1)]
}

// appendMissing returns a copy of list, with those addresses of more that it does not have.
func appendMissing(list, more []netip.AddrPort) []netip.AddrPort {
	isListed := func(addr netip.AddrPort) bool { return slices.Contains(list, addr) }
	return slices.Concat(list, slices.DeleteFunc(slices.Clone(more), isListed))
}
