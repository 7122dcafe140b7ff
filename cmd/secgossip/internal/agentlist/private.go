package agentlist

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
)

// warnOfPrivateFallbacks prints a note for each fallback that a client on the internet cannot call. The issuing host
// may share a private network with the keepers, so its own test call proves nothing for that client.
func warnOfPrivateFallbacks(ctx context.Context, e *cli.Env, agents []homedir.Agent) {
	for _, fallback := range agents[1:] {
		if !isPrivateFallback(ctx, agents[0], fallback) {
			continue
		}
		e.Warn("the fallback {} has a private address, which a client on the internet cannot call. "+
			"If this client runs there, run {} as this client. "+
			"For a CI secret, list the public addresses with --rpc-addr in the job",
			term.SafeText(fallback.String()), addPublicAddressCommand(fallback))
	}
}

func addPublicAddressCommand(keeper homedir.Agent) problem.Fix {
	_, port, _ := net.SplitHostPort(keeper.Addr)
	return problem.Here("secgossip agents add {1}", keeper.Node+"@PUBLIC-ADDRESS:"+port)
}

// isPrivateFallback reports whether fallback has a private IP address, although the first agent has a public address.
func isPrivateFallback(ctx context.Context, first, fallback homedir.Agent) bool {
	addr, err := netip.ParseAddrPort(fallback.Addr)
	if err != nil || scalar.IsPublicIP(addr.Addr()) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, nameCheckTimeout)
	defer cancel()
	host, _, _ := net.SplitHostPort(first.Addr)
	addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // an unknown name does not count as public
	return slices.ContainsFunc(addresses, scalar.IsPublicIP)
}
