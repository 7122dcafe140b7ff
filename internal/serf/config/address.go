package config

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
)

// resolveAddress converts an address with an optional port to numeric form. The boolean is true if the
// address contained a host name.
func resolveAddress(address string) (text string, looked bool, err error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		host, port = strings.Trim(address, "[]"), ""
	}
	if host == "" {
		host = "0.0.0.0"
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		found, err := net.ResolveIPAddr("ip", host) // prefers an IPv4 address
		if err != nil {
			return "", false, err
		}
		ip, _ = netip.AddrFromSlice(found.IP)
		ip, looked = ip.Unmap(), true
	}
	if port == "" {
		return ip.String(), looked, nil
	}
	number, err := net.LookupPort("tcp", port)
	if err != nil {
		return "", false, err
	}
	return netip.AddrPortFrom(ip, uint16(number)).String(), looked, nil
}

// interfaceAddresses returns the addresses of a network interface, except for link-local addresses.
func interfaceAddresses(name string) ([]netip.Addr, error) {
	device, err := net.InterfaceByName(name)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", name, err)
	}
	all, err := device.Addrs()
	if err != nil {
		return nil, err
	}
	var addresses []netip.Addr
	for _, addr := range all {
		if prefix, err := netip.ParsePrefix(addr.String()); err == nil && !prefix.Addr().IsLinkLocalUnicast() {
			addresses = append(addresses, prefix.Addr())
		}
	}
	if len(addresses) == 0 {
		return nil, fmt.Errorf("%s has no address", name)
	}
	return addresses, nil
}

// discoveryName converts Serf's name for multicast DNS to a valid secgossip name. The result is the same on
// all hosts.
func discoveryName(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}, strings.ToLower(name))
}
