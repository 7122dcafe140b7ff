package sockets

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
)

func TestKernelWithoutIPv6ListensByIPv4(t *testing.T) {
	for at, want := range map[string][]string{
		"[::]:7946":          {" [::]:7946", "4 0.0.0.0:7946"},
		"0.0.0.0:7946":       {"4 0.0.0.0:7946"},
		"[2001:db8::1]:7946": {" [2001:db8::1]:7946"}, // no fallback for a specific address
	} {
		var tried []string
		_, err := listenWithIPv4Fallback(netip.MustParseAddrPort(at), func(family, address string) (int, error) {
			tried = append(tried, family+" "+address)
			if family == "" {
				return 0, &net.OpError{Op: "listen", Err: syscall.EAFNOSUPPORT}
			}
			return 0, nil
		})
		if !slices.Equal(tried, want) || (err == nil) != (want[len(want)-1][0] == '4') {
			t.Errorf("%s: tried %q, %v, want %q", at, tried, err, want)
		}
	}
}

func TestAnyIPv4AddressIsNoIPv6Address(t *testing.T) {
	listener, err := Listen(netip.MustParseAddrPort("0.0.0.0:0"))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	packets, err := ListenPacket(netip.MustParseAddrPort("0.0.0.0:0"))
	if err != nil {
		t.Fatal(err)
	}
	defer packets.Close()
	for _, at := range []net.Addr{listener.Addr(), packets.LocalAddr()} {
		if got := netip.MustParseAddrPort(at.String()); !got.Addr().Is4() {
			t.Errorf("%s: listens at %s", at.Network(), got)
		}
	}
	// Check that the listener really occupies the port.
	if _, err := Listen(netip.MustParseAddrPort(listener.Addr().String())); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("the port is not taken: %v", err)
	}
}
