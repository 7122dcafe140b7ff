package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/private"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/secgossip"
)

// Members do not gossip their RPC addresses. A client therefore tries each keeper at its member address, with the port
// of the client's first agent, and stores the keepers that answer there.

// agentCheckTimeout limits the check of an agent. It allows for a round trip of a second.
const agentCheckTimeout = 5 * time.Second

// keeperHosts holds the IP address of each keeper, by name.
type keeperHosts map[string]string

// addKeepersToNewClient adds the reachable keepers to the agent list of a new client. It does nothing if the
// client calls its local agent, or if the user has listed the agents. An error is only a warning, because the
// client still works.
func (e *env) addKeepersToNewClient(ctx context.Context, home homedir.Home, isIssuedHere bool) {
	first := home.ClientRPCAddr()
	if !home.HasClientAlone() || first == "" || first == defaultRPC || strings.Contains(e.rpcAddr, ",") {
		return
	}
	own := e.copyWithAddr("")
	if isIssuedHere {
		own = own.copyWithHome("") // the hints are for the new client, on its own host
	}
	list, err := own.readAgentList(home)
	var keepers keeperHosts
	switch {
	case err != nil:
	case isIssuedHere:
		keepers = e.listLocalKeepers(ctx) // the client's agent may be unreachable from this host
	default:
		keepers, err = own.fetchKeepers(ctx, home, list.agents)
	}
	if err == nil && len(keepers) > 0 {
		err = own.addKeepers(ctx, list, keepers)
	}
	if err != nil {
		own.warn("this client knows only one agent: {}. Later, run {} as this client",
			term.SafeText(rpc.ErrorText(err)),
			problem.Here("secgossip agents add"))
	} else if len(list.agents) > 1 {
		own.warn("if its first agent fails, this client calls " + term.SafeText(joinAgents(list.agents[1:], ", ")))
	}
}

// listLocalKeepers returns the keepers that the agent of this host knows, or nil if that agent does not run.
func (e *env) listLocalKeepers(ctx context.Context) keeperHosts {
	local := e.connectToHost(e.hostSocket())
	defer local.Close()
	members, _ := local.Members(ctx, client.MemberFilter{})
	keepers := make(keeperHosts)
	for _, m := range members {
		if m.GetKeeper() && m.GetState() != string(secgossip.StateGone) &&
			m.GetStatus() != string(secgossip.StatusEvicted) {
			keepers[m.GetName()] = m.GetAddr()
		}
	}
	return keepers
}

// fetchKeepers asks the first reachable agent for the keepers.
func (e *env) fetchKeepers(ctx context.Context, home homedir.Home, agents []homedir.Agent) (keeperHosts, error) {
	agent, err := e.openProbe(home, agents)
	if err != nil {
		return nil, err
	}
	defer agent.Close()
	trust, err := e.fetchTrust(ctx, agent)
	if err != nil {
		first := &session.Session{Addr: agents[0].String(), Client: agent}
		return nil, first.ExplainCallError(err)
	}
	if len(trust.GetKeepers()) == 0 {
		e.warn("the agent names no keeper, perhaps because it is older. Use {}",
			problem.Here("secgossip agents add NODE@HOST:PORT"))
	}
	return trust.GetKeepers(), nil
}

// addKeepers adds the keepers that answer to the list in the home, and warns of the other keepers.
func (e *env) addKeepers(ctx context.Context, list *agentList, keepers keeperHosts) error {
	if len(keepers) > 1 && list.agents[0].Node == "" {
		e.checkAgents(ctx, list.home, list.agents[:1]) // stores the first agent's name, to avoid a duplicate
		list.agents[0] = homedir.AgentAt(list.operator, list.agents[0].Addr)
	}
	var candidates, added []homedir.Agent
	if len(keepers) > 1 || list.agents[0].Node != "" { // otherwise the only keeper is probably the first agent
		candidates = list.findUnlisted(keepers)
	}
	for i, err := range e.checkAgents(ctx, list.home, candidates) {
		if keeper := candidates[i]; err == nil {
			added = append(added, keeper)
		} else {
			e.warn("the keeper {} cannot take over for this client: {}. Open its RPC port, and run {} as this client",
				term.SafeText(keeper.String()), describeAgentError(err),
				problem.Here("secgossip agents add {1}", term.SafeText(keeper.String())))
		}
	}
	if len(added) == 0 {
		return nil
	}
	return e.storeAddedAgents(list, added)
}

// findUnlisted returns the keepers that the list lacks and has room for, at the port of its first agent.
func (list *agentList) findUnlisted(keepers keeperHosts) (unlisted []homedir.Agent) {
	_, port, _ := net.SplitHostPort(list.agents[0].Addr)
	for _, name := range slices.Sorted(maps.Keys(keepers)) {
		keeper, err := homedir.ParseAgent(name + "@" + net.JoinHostPort(keepers[name], port))
		isListed := func(a homedir.Agent) bool { return a.Node == name || a.Addr == keeper.Addr }
		hasRoom := len(list.agents)+len(unlisted) < homedir.MaxClientAgents
		if err == nil && hasRoom && !slices.ContainsFunc(slices.Concat(list.agents, unlisted), isListed) {
			unlisted = append(unlisted, keeper)
		}
	}
	return unlisted
}

// checkAgents calls all agents at once as the client of a home, and returns the error of each call. It uses one client,
// because several clients would overwrite each other's revocations.
func (e *env) checkAgents(ctx context.Context, home homedir.Home, agents []homedir.Agent) []error {
	if len(agents) == 0 {
		return nil
	}
	all, err := e.openProbe(home, agents)
	if err != nil {
		return slices.Repeat([]error{err}, len(agents))
	}
	defer all.Close()
	results := make([]error, len(agents))
	var checks sync.WaitGroup
	for i := range agents {
		agentClient := all.AgentServiceClient
		if several, ok := agentClient.(*rpc.Failover); ok {
			agentClient = several.Clients()[i]
		}
		checks.Go(func() {
			if _, results[i] = e.fetchTrust(ctx, agentClient); errors.Is(results[i], context.DeadlineExceeded) {
				results[i] = errors.New("no answer")
			}
		})
	}
	checks.Wait()
	return results
}

func (e *env) probeTimeout() time.Duration {
	return cmp.Or(e.dialTimeout, min(e.timeout, agentCheckTimeout))
}

// openProbe returns the client of a home, for the check of some agents.
func (e *env) openProbe(home homedir.Home, agents []homedir.Agent) (*client.Client, error) {
	if err := e.trySSHKey(home); err != nil {
		return nil, err
	}
	c, err := client.Open(string(home), joinAgents(agents, ","))
	if err == nil {
		c.Timeout, private.Edit(c).DialTimeout = e.probeTimeout(), e.dialTimeout
	}
	return c, err
}

// fetchTrust calls FetchTrust, the only call without side effects that needs no grant.
func (e *env) fetchTrust(ctx context.Context, agent secgossipv1connect.AgentServiceClient) (
	*secgossipv1.FetchTrustResponse, error,
) {
	return rpc.CallWithTimeout(ctx, e.probeTimeout(), agent.FetchTrust, new(secgossipv1.FetchTrustRequest))
}

func joinAgents(agents []homedir.Agent, separator string) string {
	return strings.Join(lists.Convert(agents, homedir.Agent.String), separator)
}

// nameCheckTimeout limits the check of new agents. It is short, because an agent that is off is added anyway.
const nameCheckTimeout = 2 * time.Second

// checkAgentAddress returns an error for a typing mistake in the HOST:PORT of a new agent.
func checkAgentAddress(addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return err
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return errors.New("the port must be a number of at most 65535")
	}
	switch {
	case host == "":
		return errors.New("the host is missing")
	case strings.Trim(host, "0123456789.") == "" && net.ParseIP(host) == nil:
		return errors.New("the host is not an IP address")
	}
	return nil
}

// checkNodeNames returns an error if another node answers at the address of a new agent. Such an agent would never
// serve a call, and could replace a correct entry for that address.
func (e *env) checkNodeNames(ctx context.Context, home homedir.Home, added []homedir.Agent) error {
	ctx, cancel := context.WithTimeout(ctx, max(nameCheckTimeout, e.dialTimeout))
	defer cancel()
	for _, err := range e.checkAgents(ctx, home, added) {
		if errors.Is(err, client.ErrOtherNode) {
			return problem.New(fmt.Errorf("%w: %s", session.ErrUsage, describeAgentError(err)),
				"nothing was changed; correct the name or the address")
		}
	}
	return nil
}
