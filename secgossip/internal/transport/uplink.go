package transport

import (
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// routeLifetime limits the age of a cached route, because a VPN may add a route later.
const routeLifetime = 10 * time.Second

// router is a Network that knows its routes.
type router interface {
	// findSource returns the source address for packets to a destination, or the zero address. It sends nothing.
	findSource(to netip.AddrPort) netip.Addr
}

func (Host) findSource(to netip.AddrPort) netip.Addr {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to))
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}

// routeCache holds the source address for each recent destination.
type routeCache struct {
	mu       sync.Mutex
	sources  map[netip.AddrPort]netip.Addr
	filledAt time.Time
}

// leavesByUplink reports whether packets to a private endpoint of a peer would have a public source address. A provider
// can take such packets for a scan. reached is the endpoint at which the peer was reached in this run, or nil. If it is
// private, or has another source address, the network may route private addresses, and the result is false.
func (c *routeCache) leavesByUplink(network Network, endpoint netip.AddrPort, reached *netip.AddrPort) bool {
	routes, hasRoutes := network.(router)
	if !hasRoutes || !endpoint.Addr().IsPrivate() || (reached != nil && !scalar.IsPublicIP(reached.Addr())) {
		return false
	}
	source := c.findSource(routes, endpoint)
	return scalar.IsPublicIP(source) && (reached == nil || source == c.findSource(routes, *reached))
}

// findSource is like router.findSource, with the cache.
func (c *routeCache) findSource(routes router, to netip.AddrPort) netip.Addr {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.filledAt) > routeLifetime {
		c.sources, c.filledAt = make(map[netip.AddrPort]netip.Addr), time.Now()
	}
	if _, ok := c.sources[to]; !ok {
		c.sources[to] = routes.findSource(to)
	}
	return c.sources[to]
}
