package netprocess

import (
	"net"
	"testing"
)

// The resolver's default server comes from resolv.conf, which the confined process may be unable to read.
func TestResolverUsesNameServersFromRunner(t *testing.T) {
	var addresses []string
	for range 2 {
		server, err := net.ListenPacket("udp", "127.0.0.1:0")
		check(t, err)
		defer server.Close()
		addresses = append(addresses, server.LocalAddr().String())
	}
	var servers nameServers
	for _, want := range append([]string{"127.0.0.1:53"}, addresses...) {
		conn, err := servers.dialNameServer(t.Context(), "udp", "127.0.0.1:53")
		check(t, err)
		if got := conn.RemoteAddr().String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		check(t, conn.Close())
		servers.addresses.Store(&addresses)
	}
	// If the resolver can read resolv.conf, the order of that file applies.
	for range 2 {
		conn, err := servers.dialNameServer(t.Context(), "udp", addresses[0])
		check(t, err)
		if got := conn.RemoteAddr().String(); got != addresses[0] {
			t.Errorf("got %s, want %s", got, addresses[0])
		}
		check(t, conn.Close())
	}
}
