package localnode

import (
	"cmp"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// addressCheckInterval is how often a node looks at its host's addresses. They change while it runs: the
// host moves to another network, or gets another lease. Those who talk to it notice that by
// themselves; everybody else learns it from a new record.
const addressCheckInterval = 30 * time.Second

// checkAddresses notes the addresses of this host for the next record, if they have changed.
func (r *Record) checkAddresses() {
	endpoints := r.advertisedEndpoints()
	// A host that has lost its network keeps its record: it may come back.
	if len(endpoints) == 0 || endpoints[0].Addr().IsLoopback() && !r.Endpoint().Addr().IsLoopback() {
		return
	}
	if !r.Leaving() && r.setEndpoints(endpoints) {
		r.config.Logger.Info("the addresses of this host have changed", slog.Any("endpoints", endpoints))
	}
}

// setEndpoints notes where the next record says that this node is. It reports whether that is news.
func (r *Record) setEndpoints(endpoints []netip.AddrPort) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(endpoints) == 0 || slices.Equal(r.endpoints, endpoints) {
		return false
	}
	r.endpoints = endpoints
	return true
}

// advertisedEndpoints returns the addresses that others are told: those of the settings, else the ones at which
// the node listens.
func (r *Record) advertisedEndpoints() []netip.AddrPort {
	if named := r.config.Advertise; len(named) > 0 {
		return append(slices.Clone(named), r.privateEndpoints(named)...)
	}
	return r.listeningAddresses()
}

// privateEndpoints returns the private address of a host that has none of the named addresses: a router has them, and
// most routers do not lead hosts behind them back to each other.
func (r *Record) privateEndpoints(named []netip.AddrPort) []netip.AddrPort {
	if len(named) == wire.MaxEndpoints {
		return nil
	}
	own := r.listeningAddresses()
	isOwn := func(at netip.AddrPort) bool {
		return at.Addr().IsLoopback() || slices.ContainsFunc(own, func(one netip.AddrPort) bool { return one.Addr() == at.Addr() })
	}
	first := slices.IndexFunc(own, func(at netip.AddrPort) bool { return at.Addr().IsPrivate() })
	if first < 0 || slices.ContainsFunc(named, isOwn) {
		return nil
	}
	return own[first : first+1]
}

// listeningAddresses returns the address that the node listens on, or else those of this host's interfaces. Loopback
// addresses are told only if there is nothing else.
func (r *Record) listeningAddresses() []netip.AddrPort {
	bind := r.config.Bind
	if !bind.Addr().IsUnspecified() {
		return []netip.AddrPort{bind}
	}
	var public, private, loopback []netip.AddrPort
	for _, addr := range r.config.Addresses(bind.Addr().Is4()) {
		at := netip.AddrPortFrom(addr, bind.Port())
		switch {
		case addr.IsLoopback():
			loopback = append(loopback, at)
		case addr.IsPrivate():
			private = append(private, at)
		default:
			public = append(public, at)
		}
	}
	all := slices.Concat(public, private)
	if len(all) == 0 {
		all = loopback
	}
	all = all[:min(len(all), wire.MaxEndpoints)]
	if r.config.IPv4First {
		slices.SortStableFunc(all, func(a, b netip.AddrPort) int { return cmp.Compare(a.Addr().BitLen(), b.Addr().BitLen()) })
	}
	return all
}

// translationPrefix are addresses that a host with IPv6 alone gives itself, so that its programs can still use IPv4 (464XLAT,
// RFC 7335). Other hosts cannot reach these addresses.
var translationPrefix = netip.MustParsePrefix("192.0.0.0/29")

// HostAddresses lists this host's unicast addresses, without those that mean nothing elsewhere. Of those
// that change by themselves it has none if there are others in their family.
func HostAddresses(only4 bool) []netip.Addr {
	found, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	var all, passing []netip.Addr
	isPassing := unstableAddresses()
	for _, a := range found {
		ipnet, ok := a.(*net.IPNet)
		if !ok {
			continue
		}
		addr, ok := netip.AddrFromSlice(ipnet.IP)
		if !ok {
			continue
		}
		addr = addr.Unmap()
		switch {
		case addr.IsLinkLocalUnicast(), addr.IsMulticast(), translationPrefix.Contains(addr), only4 && !addr.Is4():
		case isPassing[addr]:
			passing = append(passing, addr)
		default:
			all = append(all, addr)
		}
	}
	if !slices.ContainsFunc(all, func(a netip.Addr) bool { return a.Is6() && !a.IsLoopback() }) {
		all = append(all, passing...)
	}
	return all
}
