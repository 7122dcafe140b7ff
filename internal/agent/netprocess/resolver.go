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
	if told := s.addresses.Load(); told != nil && len(*told) > 0 && !slices.Contains(*told, address) {
		address = (*told)[int(s.nextIndex.Add(1)-1)%len(*told)]
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}
