package members

import (
	"cmp"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/host/sockets"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// addressCheckInterval is the time between two checks of the host's addresses. They can change, for example
// with a new DHCP lease. Peers that receive packets from this node notice a move immediately, and other peers
// need a new record.
const addressCheckInterval = 30 * time.Second

// RefreshAddresses signs a new record at once if the addresses of this host have changed. The transport calls it
// before each sync, so that a host whose network came up after the start never presents its loopback address.
func (r *LocalRecord) RefreshAddresses() {
	r.checkAddresses()
	r.mu.Lock()
	hasMoved := !slices.Equal(r.record.Endpoints, r.endpoints)
	r.mu.Unlock()
	if hasMoved {
		r.Refute(0)
	}
}

// checkAddresses stores the current addresses of this host for the next record, if they have changed.
func (r *LocalRecord) checkAddresses() {
	endpoints := r.advertisedEndpoints()
	// Keep the old addresses if the host has lost its network, because the network may return.
	if len(endpoints) == 0 || endpoints[0].Addr().IsLoopback() && !r.Endpoint().Addr().IsLoopback() {
		return
	}
	if !r.IsLeaving() && r.setEndpoints(endpoints) {
		r.config.Logger.Info("the addresses of this host have changed", slog.Any("endpoints", endpoints))
	}
}

// setEndpoints sets the endpoints for the next record, and reports whether they have changed. It ignores an
// empty list.
func (r *LocalRecord) setEndpoints(endpoints []netip.AddrPort) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(endpoints) == 0 || slices.Equal(r.endpoints, endpoints) {
		return false
	}
	r.endpoints = endpoints
	return true
}

// advertisedEndpoints returns the endpoints for the record: the configured addresses if there are any,
// otherwise the listening addresses.
func (r *LocalRecord) advertisedEndpoints() []netip.AddrPort {
	if named := r.config.Advertise; len(named) > 0 {
		all := slices.Concat(named, r.movedEndpoints(named), r.privateEndpoints(named))
		return all[:min(len(all), wire.MaxEndpoints)]
	}
	return r.listeningAddresses()
}

// movedEndpoints returns the public addresses that this host has in the place of a configured public address. Members
// save only the record. Without these addresses, a member that restarts after a move would not find this host.
func (r *LocalRecord) movedEndpoints(named []netip.AddrPort) []netip.AddrPort {
	return slices.DeleteFunc(r.ListUnadvertised(), func(own netip.AddrPort) bool {
		return !slices.ContainsFunc(named, func(addr netip.AddrPort) bool {
			return scalar.IsPublicIP(addr.Addr()) && addr.Addr().Is4() == own.Addr().Is4()
		})
	})
}

// privateEndpoints returns one private address of this host if the host has none of the configured addresses.
// The host then uses NAT. Other hosts in its network need the private address, because most routers do not
// support hairpinning.
func (r *LocalRecord) privateEndpoints(named []netip.AddrPort) []netip.AddrPort {
	own := r.listeningAddresses()
	isOwn := func(addr netip.AddrPort) bool {
		return addr.Addr().IsLoopback() ||
			slices.ContainsFunc(own, func(endpoint netip.AddrPort) bool { return endpoint.Addr() == addr.Addr() })
	}
	first := slices.IndexFunc(own, func(endpoint netip.AddrPort) bool { return endpoint.Addr().IsPrivate() })
	if first < 0 || slices.ContainsFunc(named, isOwn) {
		return nil
	}
	return own[first : first+1]
}

// ListUnadvertised returns a public address of this host for each address family in which the configured addresses
// include none of its public addresses. That happens after the host has moved.
func (r *LocalRecord) ListUnadvertised() (missing []netip.AddrPort) {
	advertised := r.config.Advertise
	if len(advertised) == 0 || advertised[0].Addr().IsLoopback() {
		return nil
	}
	isAdvertised := func(own netip.AddrPort) bool {
		return slices.ContainsFunc(advertised, func(named netip.AddrPort) bool { return named.Addr() == own.Addr() })
	}
	listening := r.listeningAddresses()
	for _, isIPv4 := range []bool{true, false} {
		public := slices.DeleteFunc(slices.Clone(listening), func(own netip.AddrPort) bool {
			return own.Addr().Is4() != isIPv4 || !scalar.IsPublicIP(own.Addr())
		})
		if len(public) > 0 && !slices.ContainsFunc(public, isAdvertised) {
			missing = append(missing, public[0])
		}
	}
	return missing
}

// listeningAddresses returns the bind address or, for an unspecified bind address, the addresses of the
// host's interfaces. It returns loopback addresses only if there are no other addresses.
func (r *LocalRecord) listeningAddresses() []netip.AddrPort {
	bind := r.config.Bind
	if !bind.Addr().IsUnspecified() {
		return []netip.AddrPort{bind}
	}
	var public, private, loopback []netip.AddrPort
	for _, addr := range r.config.Addresses(bind.Addr().Is4()) {
		endpoint := netip.AddrPortFrom(addr, bind.Port())
		switch {
		case addr.IsLoopback():
			loopback = append(loopback, endpoint)
		case addr.IsPrivate():
			private = append(private, endpoint)
		default:
			public = append(public, endpoint)
		}
	}
	all := slices.Concat(public, private)
	if len(all) == 0 {
		all = loopback
	}
	all = all[:min(len(all), wire.MaxEndpoints)]
	if r.config.IPv4First {
		slices.SortStableFunc(all, func(a, b netip.AddrPort) int {
			return cmp.Compare(a.Addr().BitLen(), b.Addr().BitLen())
		})
	}
	return all
}

// translationPrefix contains the addresses that an IPv6-only host assigns to itself for 464XLAT (RFC 7335).
// Other hosts cannot reach these addresses.
var translationPrefix = netip.MustParsePrefix("192.0.0.0/29")

// HostAddresses returns this host's unicast addresses, without link-local and 464XLAT addresses. It includes
// unstable IPv6 addresses only if the host has no stable IPv6 address other than loopback.
func HostAddresses(only4 bool) []netip.Addr {
	found, err := sockets.InterfaceAddrs()
	if err != nil {
		return nil
	}
	var all, unstable []netip.Addr
	isUnstable := unstableAddresses()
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
		case isUnstable[addr]:
			unstable = append(unstable, addr)
		default:
			all = append(all, addr)
		}
	}
	if !slices.ContainsFunc(all, func(a netip.Addr) bool { return a.Is6() && !a.IsLoopback() }) {
		all = append(all, unstable...)
	}
	return all
}

// PreviousAddresses returns the addresses that a node has advertised in its previous run, or nil if they are unknown.
func PreviousAddresses(state persist.Folder, name pki.Name) (addrs []netip.Addr) {
	body, _ := state.Read(RecordsFile, wire.MaxRoster) // Finder.Load reports a damaged file
	records, _ := wire.BatchRoster.Parse(body)
	for _, raw := range records {
		if r, err := wire.ParseRecord(raw); err == nil && r.Name == string(name) {
			for _, endpoint := range r.Endpoints {
				addrs = append(addrs, endpoint.Addr())
			}
		}
	}
	return addrs
}
