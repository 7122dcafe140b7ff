package network

import (
	"context"
	"net"
	"sync/atomic"
)

// nameServers holds the DNS server addresses that the runner has sent. With the zero value, the resolver
// chooses the server.
type nameServers struct {
	addresses atomic.Pointer[[]string]
	nextIndex atomic.Uint32
}

// dialNameServer is a Dial function for net.Resolver. It ignores address and connects to the runner's name
// servers in round-robin order, if there are any.
func (s *nameServers) dialNameServer(ctx context.Context, network, address string) (net.Conn, error) {
	if told := s.addresses.Load(); told != nil && len(*told) > 0 {
		address = (*told)[int(s.nextIndex.Add(1)-1)%len(*told)]
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}
