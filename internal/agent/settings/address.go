package settings

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/secgossip/secgossip/internal/agent/metrics"
)

// Default ports for gossip and RPC. Both are the same as in Serf.
const (
	defaultPort    = 7946
	defaultRPCPort = 7373
)

// BindAddr is the address at which an agent listens for gossip.
type BindAddr struct {
	Addr      netip.AddrPort
	IPv4First bool // the setting has no host part; see secgossip.Config
}

// MetricsAddr is the address at which an agent serves metrics. Both fields are empty if metrics are off.
type MetricsAddr struct{ Network, Addr string }

func parseBind(s string) (BindAddr, error) { return parseListen(s, defaultPort) }

func parseRPCAddr(s string) (netip.AddrPort, error) {
	addr, err := parseListen(s, defaultRPCPort)
	return addr.Addr, err
}

func parseMetricsAddr(s string) (addr MetricsAddr, err error) {
	addr.Network, addr.Addr, err = metrics.ParseAddr(s)
	return addr, err
}

// parseAdvertise parses an advertised address. A missing port becomes 0, which means the port of Bind.
func parseAdvertise(s string) (netip.AddrPort, error) {
	addr, err := parseAddr(s, 0)
	host, port, _ := strings.Cut(s, ":")
	if err != nil && !strings.Contains(port, ":") && strings.ContainsFunc(host, unicode.IsLetter) {
		return addr, fmt.Errorf("%w; to use a DNS name, put it in retry-join on the other hosts", err)
	}
	if err == nil && (addr.Addr().IsUnspecified() || addr.Addr().IsMulticast()) {
		return netip.AddrPort{}, fmt.Errorf("%q: other hosts cannot reach this address", s)
	}
	return addr, err
}

// AdvertisedAddresses returns the addresses of Advertise, each once, because several files may name an address. An
// address without a port gets the port of Bind.
func (s Settings) AdvertisedAddresses() (distinct []netip.AddrPort) {
	for _, addr := range s.Advertise {
		addr = netip.AddrPortFrom(addr.Addr(), cmp.Or(addr.Port(), s.Bind.Addr.Port()))
		if !slices.Contains(distinct, addr) {
			distinct = append(distinct, addr)
		}
	}
	return distinct
}

// LocalRPCAddr returns the address at which local clients reach the agent. For a wildcard it returns 127.0.0.1, because
// a host that listens on [::] may have IPv6 disabled.
func (s Settings) LocalRPCAddr() string {
	if s.RPC.Addr().IsUnspecified() {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), s.RPC.Port()).String()
	}
	return s.RPC.String()
}

// parseListen parses ADDRESS, ADDRESS:PORT or :PORT. The form :PORT means all addresses of the host.
func parseListen(s string, port uint16) (addr BindAddr, err error) {
	if host, own, err := net.SplitHostPort(s); err == nil && host == "" {
		s, addr.IPv4First = net.JoinHostPort("::", own), true
	}
	addr.Addr, err = parseAddr(s, port)
	return addr, err
}

// parseAddr parses ADDRESS or ADDRESS:PORT, with port as the default. It rejects host names, because their
// addresses may change.
func parseAddr(s string, port uint16) (netip.AddrPort, error) {
	host := s
	if h, p, err := net.SplitHostPort(s); err == nil {
		n, err := strconv.ParseUint(p, 10, 16)
		if err != nil {
			return netip.AddrPort{}, fmt.Errorf("%q: the port must be a number from 0 to 65535", s)
		}
		host, port = h, uint16(n)
	}
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		host = host[1 : len(host)-1]
	}
	if prefix, err := netip.ParsePrefix(host); err == nil {
		return netip.AddrPort{}, fmt.Errorf("%q: not an IP address; remove /%d", s, prefix.Bits())
	}
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("%q: not an IP address; expected IP or IP:PORT", s)
	}
	return netip.AddrPortFrom(addr.Unmap(), port), nil
}
