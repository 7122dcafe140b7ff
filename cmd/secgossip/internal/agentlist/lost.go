package agentlist

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// An agent is lost if its host is alive, and none of its addresses answers this client. Commands still work through
// another agent, so the user would otherwise notice the loss only when that agent fails too.

const (
	// lostAgentTimeout is the time that an agent has to answer. It covers a restart, and several lost packets.
	lostAgentTimeout = 10 * time.Second
	// lostAgentPause is the time between two calls to an agent that refuses connections. It is long, because a
	// firewall may limit new connections.
	lostAgentPause = 3 * time.Second
)

// FindLost returns a problem for each lost agent of a session. It makes no call if all agents have already answered.
func FindLost(ctx context.Context, e *cli.Env, s *session.Session) ([]problem.Problem, error) {
	if s.Failover == nil {
		return nil, nil
	}
	listed, err := homedir.ParseAgents(s.Agents)
	if err != nil {
		return nil, err
	}
	var checks []*agentCheck
	for i, agent := range s.Failover.Agents() {
		if listed[i].Node == "" {
			listed[i] = homedir.AgentAt(s.Operator, listed[i].Addr)
		}
		check := &agentCheck{Agent: listed[i], client: agent.Client, hasAnswered: s.Failover.HasAnswered(i)}
		checks = append(checks, check)
	}
	if !slices.ContainsFunc(checks, (*agentCheck).isSilent) {
		return nil, nil
	}
	live, err := fetchLiveHosts(ctx, s)
	if err != nil {
		return nil, err
	}
	if !callSilentHosts(ctx, groupByHost(checks, live), e.ShortTimeout(lostAgentTimeout)) {
		return nil, nil
	}
	// A host that has just crashed was still alive before the wait.
	if live, err = fetchLiveHosts(ctx, s); err != nil {
		return nil, err
	}
	var lost []problem.Problem
	byHost := groupByHost(checks, live)
	for _, name := range slices.Sorted(maps.Keys(byHost)) {
		lost = append(lost, describeLostAgent(e, s, name, live[name], byHost[name]))
	}
	return lost, nil
}

// agentCheck is the check of one address in a client's list of agents.
type agentCheck struct {
	homedir.Agent
	client      *rpc.Client
	hasAnswered bool
	err         error // why the agent has not answered
}

func (c *agentCheck) isSilent() bool { return !c.hasAnswered }

// awaitAnswer calls the agent until it answers, or until ctx ends. A refusal of the call is an answer too.
func (c *agentCheck) awaitAnswer(ctx context.Context) {
	for c.err = ErrNoAnswer; ; {
		_, err := c.client.FetchTrust(ctx, new(secgossipv1.FetchTrustRequest))
		if c.hasAnswered = !rpc.IsConnectionLost(err); c.hasAnswered || ctx.Err() != nil {
			return
		}
		c.err = err
		if !retry.Sleep(ctx, lostAgentPause) {
			return
		}
	}
}

// fetchLiveHosts returns the address of each live host, by name. A client that may not read the members gets the
// keepers that are expected to run.
func fetchLiveHosts(ctx context.Context, s *session.Session) (map[string]netip.Addr, error) {
	trust, err := rpc.CallWithTimeout(ctx, s.Timeout, s.FetchTrust, new(secgossipv1.FetchTrustRequest))
	if err != nil {
		return nil, err
	}
	keepers := make(map[string]netip.Addr)
	for name, text := range trust.GetKeepers() {
		keepers[name], _ = netip.ParseAddr(text) // an invalid address appears in no hint
	}
	if !s.IsGranted(rpcauth.MembersRead) {
		return keepers, nil
	}
	listed, err := rpc.CallWithTimeout(ctx, s.Timeout, s.ListMembers, new(secgossipv1.ListMembersRequest))
	if err != nil {
		return nil, err
	}
	live := make(map[string]netip.Addr)
	for _, m := range listed.GetMembers() {
		if m.GetStatus() != string(secgossip.StatusAlive) {
			continue
		}
		addr, isKeeper := keepers[m.GetName()] // public, even if the hosts gossip over a private network
		if !isKeeper {
			addr, _ = netip.ParseAddr(m.GetAddr())
		}
		live[m.GetName()] = addr
	}
	return live, nil
}

// groupByHost returns the checks of each live host that has answered at none of its addresses.
func groupByHost(checks []*agentCheck, live map[string]netip.Addr) map[string][]*agentCheck {
	byHost := make(map[string][]*agentCheck)
	for name, addr := range live {
		for _, c := range checks {
			if c.Node == name || (!isNamed(c.Agent) && hasIP(c.Agent, addr)) {
				byHost[name] = append(byHost[name], c)
			}
		}
	}
	maps.DeleteFunc(byHost, func(_ string, own []*agentCheck) bool { return hasAnyAnswered(own) })
	return byHost
}

func hasAnyAnswered(checks []*agentCheck) bool {
	return slices.ContainsFunc(checks, func(c *agentCheck) bool { return c.hasAnswered })
}

// isNamed reports whether the client expects a certain host at the agent's address.
func isNamed(agent homedir.Agent) bool { return agent.Node != "" && agent.Node != "*" }

func hasIP(agent homedir.Agent, ip netip.Addr) bool {
	addr, err := netip.ParseAddrPort(agent.Addr)
	return err == nil && addr.Addr().Unmap() == ip.Unmap()
}

// callSilentHosts waits until one address of each host has answered, or for timeout. It reports whether a host has
// stayed silent.
func callSilentHosts(ctx context.Context, byHost map[string][]*agentCheck, timeout time.Duration) bool {
	var calls sync.WaitGroup
	started := make(map[*agentCheck]bool) // several hosts may share the IP address of an agent without a name
	for _, own := range byHost {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		for _, c := range own {
			if started[c] {
				continue
			}
			started[c] = true
			calls.Go(func() {
				c.awaitAnswer(ctx)
				if c.hasAnswered {
					cancel()
				}
			})
		}
	}
	calls.Wait()
	for _, own := range byHost {
		if !hasAnyAnswered(own) {
			return true
		}
	}
	return false
}

// describeLostAgent returns the problem for a host that the members reach at current, and this client does not reach.
func describeLostAgent(
	e *cli.Env, s *session.Session, name string, current netip.Addr, checks []*agentCheck,
) problem.Problem {
	first := checks[0]
	reason := fmt.Sprintf("%s: %s", first.Addr, session.DescribeAgentError(cmp.Or(first.err, ErrNoAnswer)))
	declared := problem.AgentLost
	if !s.IsGranted(rpcauth.MembersRead) {
		declared = problem.AgentMayBeLost
	}
	lost := declared.New(name, reason)
	lost.Nodes = []string{name}
	fix := problem.FixOf(&lost)
	isListed := slices.ContainsFunc(checks, func(c *agentCheck) bool { return hasIP(c.Agent, current) })
	if current.IsValid() && !isListed {
		_, port, _ := net.SplitHostPort(first.Addr)
		moved := homedir.Agent{Node: name, Addr: net.JoinHostPort(current.WithZone("").String(), port)}
		fix = problem.Do("the other hosts list {} at {}, so if it has moved there, run {} and {}. Otherwise, {}",
			name, current.WithZone(""), problem.Here("secgossip agents add {1}", moved.String()),
			problem.Here("secgossip agents remove {1}", first.Addr), fix)
	}
	if e.RPCAddr != "" {
		fix = problem.Do("{}. This command has called the agents in --rpc-addr, so change that list too", fix)
	}
	problem.SetFix(&lost, fix)
	return lost
}
