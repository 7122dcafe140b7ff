package cli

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

// DefaultRPC is the default RPC address of an agent.
const DefaultRPC = client.DefaultAddr

// SerfAddrVariable is the environment variable that holds the agent's address in scripts for Serf.
const SerfAddrVariable = "SERF_RPC_ADDR"

// IsLocalAddress reports whether an agent on this host could listen on addr.
func IsLocalAddress(addr string) bool {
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

// AgentAddress returns the RPC address of the agent, and the source of that address for error messages. It
// ignores inHome, the content of client/rpc-addr, if that is the default address, because new homes contain
// the default. namedAddr is usually the value of --rpc-addr.
func (e *Env) AgentAddress(home homedir.Home, namedAddr, inHome string) (addr, from string, err error) {
	serfAddr := os.Getenv(SerfAddrVariable)
	inSettings := sync.OnceValue(func() string { return settings.RPCAddrOf(home) })
	switch {
	case namedAddr != "":
		addr = namedAddr
	case inHome != "" && inHome != DefaultRPC:
		addr, from = inHome, "client/rpc-addr in the home folder"
	case inSettings() != "":
		addr, from = inSettings(), "config.yaml in the home folder"
	case serfAddr != "":
		addr, from = serfAddr, SerfAddrVariable
	}
	addr = cmp.Or(addr, DefaultRPC)
	if from != "" && from != SerfAddrVariable && serfAddr != "" && serfAddr != addr {
		e.Warn(fmt.Sprintf("%s=%s is ignored because %s contains %s; use --rpc-addr to call another agent",
			SerfAddrVariable, term.SafeText(serfAddr), from, term.SafeText(addr)))
	}
	if err := client.CheckAddr(addr); err != nil && from != "" {
		return "", "", fmt.Errorf("%w: %s: %w", session.ErrUsage, from, err)
	} else if err != nil {
		return "", "", fmt.Errorf("%w: %w", session.ErrUsage, err)
	}
	return addr, from, nil
}
