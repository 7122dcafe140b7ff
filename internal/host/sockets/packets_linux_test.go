package sockets

import (
	"net"
	"net/netip"
	"testing"
	"time"
)

// Linux has all of 127.0.0.0/8 on loopback, and chooses 127.0.0.1 as the source by default.
func TestAnswerLeavesFromTheAddressThatWasAsked(t *testing.T) {
	for bind, asked := range map[string]string{"0.0.0.0:0": "127.0.0.7", "[::]:0": "127.0.0.8"} {
		server, err := ListenPacket(netip.MustParseAddrPort(bind))
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		want := netip.MustParseAddr(asked)
		// Like a stateful firewall, a connected socket accepts answers only from the address that it has asked.
		client, err := net.DialUDP("udp", nil, &net.UDPAddr{IP: want.AsSlice(), Port: server.LocalAddr().(*net.UDPAddr).Port})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		server.SetDeadline(time.Now().Add(10 * time.Second))
		client.SetDeadline(time.Now().Add(10 * time.Second))
		buffer := make([]byte, 8)
		client.Write(buffer)
		_, from, local, err := server.ReadWithLocal(buffer)
		if err != nil || local != want {
			t.Fatalf("%s: got local address %v and error %v, want %v", bind, local, err, want)
		}
		if err := server.WriteFromLocal(buffer, local, netip.AddrPortFrom(from.Addr().Unmap(), from.Port())); err != nil {
			t.Fatal(err)
		}
		if _, err := client.Read(buffer); err != nil {
			t.Errorf("%s: got %v, want an answer from %v", bind, err, want)
		}
	}
}
