package detector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/go-multierror"
)

// Join contacts each address until ctx ends, and returns the number of addresses that answered. An address is
// HOST:PORT, or HOST for the default port. Join returns an error only if no address answered.
func (d *Detector) Join(ctx context.Context, addresses []string) (joined int, err error) {
	var problems []error
	for _, address := range addresses {
		if err := ctx.Err(); err != nil {
			problems = append(problems, err)
			break
		}
		endpoints, err := Resolve(ctx, address)
		if err != nil {
			problems = append(problems, err)
			continue
		}
		for _, endpoint := range d.sortUnknownFirst(endpoints) {
			if err := d.joinBy(ctx, endpoint); err != nil {
				problems = append(problems, err)
				continue
			}
			joined++
			break
		}
	}
	if joined == 0 {
		return 0, errors.Join(problems...)
	}
	return joined, nil
}

// sortUnknownFirst returns the endpoints with unknown addresses first and this node's addresses last. A DNS
// name may resolve to all hosts of a cluster, and Join stops at the first endpoint that answers. Trying
// unknown addresses first finds members whose address has changed.
func (d *Detector) sortUnknownFirst(endpoints []netip.AddrPort) []netip.AddrPort {
	rank := make(map[netip.AddrPort]int)
	for _, p := range d.config.Roster.ValidPeers() {
		for _, at := range p.Record.Endpoints {
			if p.Name == d.config.Name {
				rank[at] = 2
			} else {
				rank[at] = max(rank[at], 1)
			}
		}
	}
	endpoints = slices.Clone(endpoints)
	slices.SortStableFunc(endpoints, func(a, b netip.AddrPort) int { return cmp.Compare(rank[a], rank[b]) })
	return endpoints
}

func (d *Detector) joinBy(ctx context.Context, at netip.AddrPort) error {
	end := d.config.Transport.RegisterSeed(ctx, at)
	err := d.Reach(withoutZone(at).String())
	met := end()
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%s: %w", at, ctx.Err()) // the dial reports every end of ctx as a cancellation
	}
	if err != nil {
		return fmt.Errorf("%w%.0w", joinError(at, err), errors.Join(err, met))
	}
	return nil
}

// defaultPort is the port for a join address without a port.
const defaultPort = "7946"

// Resolve resolves HOST, HOST:PORT or an IP address to endpoints.
func Resolve(ctx context.Context, address string) ([]netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		host, port = strings.Trim(address, "[]"), defaultPort
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || number == 0 || host == "" {
		return nil, fmt.Errorf("address %q: want HOST or HOST:PORT, with a port from 1 to 65535", address)
	}
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(addr.Unmap(), uint16(number))}, nil
	}
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err // the error already names the host
	}
	var endpoints []netip.AddrPort
	for _, addr := range addrs {
		endpoints = append(endpoints, netip.AddrPortFrom(addr.Unmap(), uint16(number)))
	}
	return endpoints, nil
}

func withoutZone(at netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(at.Addr().WithZone(""), at.Port())
}

// joinError shortens memberlist's error for one join address. It unwraps the list of errors and removes
// repetitions of the address.
func joinError(at netip.AddrPort, err error) error {
	var many *multierror.Error
	if errors.As(err, &many) && len(many.Errors) == 1 {
		err = many.Errors[0]
	}
	text := err.Error()
	for _, again := range []string{fmt.Sprintf("failed to join %s: ", withoutZone(at)), fmt.Sprintf("dial tcp %s: ", at), "dial tcp: "} {
		text = strings.TrimPrefix(text, again)
	}
	if strings.Contains(text, at.String()) {
		return errors.New(text)
	}
	return fmt.Errorf("%s: %s", at, text)
}
