package netprocess

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
)

// nameServers holds the DNS server addresses that the runner has sent. With the zero value, the resolver
// chooses the server.
type nameServers struct {
	addresses atomic.Pointer[[]string]
	nextIndex atomic.Uint32
}

// dialNameServer is a Dial function for net.Resolver. If address is not among the runner's name servers, this
// process cannot read the current resolv.conf. It then connects to the runner's servers in round-robin order.
func (s *nameServers) dialNameServer(ctx context.Context, network, address string) (net.Conn, error) {
	if servers := s.addresses.Load(); servers != nil && len(*servers) > 0 && !slices.Contains(*servers, address) {
		address = (*servers)[int(s.nextIndex.Add(1)-1)%len(*servers)]
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}
