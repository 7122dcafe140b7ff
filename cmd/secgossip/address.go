package main

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// defaultRPC is the default RPC address of an agent.
const defaultRPC = client.DefaultAddr

// serfAddrVariable is the environment variable that holds the agent's address in scripts for Serf.
const serfAddrVariable = "SERF_RPC_ADDR"

// isLocalAddress reports whether an agent on this host could listen on addr.
func isLocalAddress(addr string) bool {
	if strings.HasPrefix(addr, ":") {
		addr = "[::]" + addr
	}
	address, err := netip.ParseAddrPort(addr)
	if err != nil {
		return false
	}
	if address.Addr().IsUnspecified() || address.Addr().IsLoopback() {
		return true
	}
	localAddrs, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(localAddrs, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == address.Addr().Unmap().WithZone("")
	})
}

// hostAddresses returns the global unicast addresses of this host, including private addresses.
func hostAddresses() (all []netip.AddrPort) {
	localAddrs, _ := net.InterfaceAddrs() // after an error, the result is empty
	for _, address := range localAddrs {
		prefix, err := netip.ParsePrefix(address.String())
		if err == nil && prefix.Addr().IsGlobalUnicast() {
			all = append(all, netip.AddrPortFrom(prefix.Addr(), 0))
		}
	}
	return all
}

// firstIfAllPrivate returns the first address if all addresses are private, and otherwise the zero address.
func firstIfAllPrivate(all []netip.AddrPort) netip.Addr {
	isPublic := func(addr netip.AddrPort) bool { return !addr.Addr().IsPrivate() }
	if len(all) == 0 || slices.ContainsFunc(all, isPublic) {
		return netip.Addr{}
	}
	return all[0].Addr()
}

// agentAddress returns the RPC address of the agent, and the source of that address for error messages. It
// ignores inHome, the content of client/rpc-addr, if that is the default address, because new homes contain
// the default. namedAddr is usually the value of --rpc-addr.
func (e *env) agentAddress(home homedir.Home, namedAddr, inHome string) (addr, from string, err error) {
	serfAddr := os.Getenv(serfAddrVariable)
	inSettings := sync.OnceValue(func() string { return settings.RPCAddrOf(home) })
	switch {
	case namedAddr != "":
		addr = namedAddr
	case inHome != "" && inHome != defaultRPC:
		addr, from = inHome, "client/rpc-addr of the home"
	case inSettings() != "":
		addr, from = inSettings(), "config.yaml of the home"
	case serfAddr != "":
		addr, from = serfAddr, serfAddrVariable
	}
	if addr = cmp.Or(addr, defaultRPC); from != "" && from != serfAddrVariable && serfAddr != "" && serfAddr != addr {
		e.warn(fmt.Sprintf("%s=%s is ignored: %s contains %s; use --rpc-addr to call another agent",
			serfAddrVariable, term.SafeText(serfAddr), from, term.SafeText(addr)))
	}
	if err := client.CheckAddr(addr); err != nil && from != "" {
		return "", "", fmt.Errorf("%w: %s: %w", session.ErrUsage, from, err)
	} else if err != nil {
		return "", "", fmt.Errorf("%w: %w", session.ErrUsage, err)
	}
	return addr, from, nil
}
