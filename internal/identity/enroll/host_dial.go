package enroll

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// nextAddressDelay is the time after which the next address is dialed too. A silent address may be on a slow link, or
// on a private network that this host cannot reach.
const nextAddressDelay = time.Second

// address is an address of a keeper. If the text has a DNS name, the IP address is invalid.
type address struct {
	netip.AddrPort
	text string
}

func (a address) String() string { return a.text }

func (e *Enrollee) listAddresses() (all []address) {
	if host, port, err := net.SplitHostPort(e.RPCAddr); err == nil && !e.Invitation.IsShared {
		ip, _ := netip.ParseAddr(host)
		number, _ := strconv.ParseUint(port, 10, 16) // the dial reports a mistake
		all = append(all, address{netip.AddrPortFrom(ip, uint16(number)), e.RPCAddr})
	}
	for _, addr := range e.Invitation.Addresses {
		all = append(all, address{addr, addr.String()})
	}
	return slices.Compact(all)
}

func (e *Enrollee) dialKeeper(ctx context.Context, addr address) (net.Conn, error) {
	if addr.IsValid() {
		return e.Dial(ctx, addr.AddrPort)
	}
	return e.DialHost(ctx, "tcp", addr.text)
}

// dialResult holds the connection to an address, or the error of its dial.
type dialResult struct {
	addr address
	conn net.Conn
	err  error
}

// dialAny dials addrs in order until an address accepts. It returns the finished dials: the failures in the order of
// addrs, and then the connection, if any.
func (e *Enrollee) dialAny(ctx context.Context, addrs []address) (results []dialResult) {
	ctx, cancel := context.WithCancel(ctx)
	finished := make(chan dialResult, len(addrs))
	var dials sync.WaitGroup
	defer func() {
		cancel()
		dials.Wait()
		close(finished)
		for late := range finished {
			if late.err == nil {
				late.conn.Close()
			}
		}
	}()
	for waiting := addrs; len(results) < len(addrs); {
		var isNextDue <-chan time.Time
		if len(waiting) > 0 {
			addr := waiting[0]
			waiting, isNextDue = waiting[1:], time.After(nextAddressDelay)
			dials.Go(func() {
				conn, err := e.dialKeeper(ctx, addr)
				finished <- dialResult{addr, conn, err}
			})
		}
		select {
		case <-isNextDue:
		case result := <-finished:
			results = append(results, result)
			if result.err == nil {
				return results
			}
			slices.SortFunc(results, func(a, b dialResult) int {
				return slices.Index(addrs, a.addr) - slices.Index(addrs, b.addr)
			})
		}
	}
	return results
}

// preferReachedAddress returns the addresses that a new host joins, or that a new client calls. The keeper suggests its
// advertised addresses, which are outdated after a move. So the address at which the keeper has answered counts too.
func preferReachedAddress(suggested []string, reached netip.AddrPort, kind pki.Kind) []string {
	if len(suggested) == 0 || slices.Contains(suggested, reached.String()) {
		return suggested
	}
	if kind == pki.KindNode {
		return slices.Insert(suggested, 0, reached.String())
	}
	if rpcAddr, err := netip.ParseAddrPort(suggested[0]); err == nil && rpcAddr.Port() == reached.Port() {
		return []string{reached.String()}
	}
	return suggested // the client has reached the gossip port, and the RPC port may be bound to another address
}
