package network

import (
	"context"
	"net"
	"sync/atomic"
)

// nameServers are those that the runner has sent. The zero value leaves the choice to the
// resolver.
type nameServers struct {
	addresses atomic.Pointer[[]string]
	next      atomic.Uint32
}

// dialNameServer connects to one of them instead of to the address that the resolver has read, to
// the next one at every attempt.
func (s *nameServers) dialNameServer(ctx context.Context, network, address string) (net.Conn, error) {
	if told := s.addresses.Load(); told != nil && len(*told) > 0 {
		address = (*told)[int(s.next.Add(1)-1)%len(*told)]
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}
