package setupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/agentlist"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/pkiflag"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

var errEvicted = errors.New("the agent reports that this host was evicted")

// checkExistingIdentity returns an error if `invite --via` must not keep the keys of a member.
//
// Threat K15: a promotion certifies these keys with a new date, which no earlier eviction covers. The host may have
// missed its eviction, so the laptop asks its agents.
func checkExistingIdentity(ctx context.Context, e *cli.Env, laptop via.Laptop, setup via.Setup) error {
	node := laptop.ReadCredential()
	if setup.IsKeeper && !laptop.Membership.IsKeeper {
		answers := askForEviction(ctx, e, laptop.Home, setup.Node, node)
		switch isEvicted := slices.Contains(answers, errEvicted); {
		case isEvicted && node == nil:
			return problem.New(
				fmt.Errorf("a host named %s was evicted, and %s did not report its key, so it may be the same host",
					setup.Node, laptop.Destination),
				"start the agent or upgrade secgossip on that host, then run the command again")
		case isEvicted:
			return laptop.NewEvictedError()
		case !slices.Contains(answers, nil): // the host may replace the last keeper
			e.Warn("cannot check whether {} was evicted, because no agent answered. If it was, "+
				"promoting it to keeper will let it back into the cluster", setup.Node)
			return nil
		}
	}
	if node != nil && time.Since(node.NotAfter) > pki.ReturnTime {
		return laptop.NewExpiredError(node)
	}
	return nil
}

// askForEviction calls each agent of a home, except the named host. Each result is errEvicted, nil, or the error of the
// call. If node is nil, each eviction of the name counts.
func askForEviction(ctx context.Context, e *cli.Env, home homedir.Home, name pki.Name, node *pki.Credential) []error {
	list, err := agentlist.Read(e, home)
	if err != nil {
		return []error{err}
	}
	others := slices.DeleteFunc(list.Agents, func(agent homedir.Agent) bool { return agent.Node == string(name) })
	coversNode := func(r *secgossipv1.Revocation) bool {
		hasName := !r.GetClient() && r.GetName() == string(name)
		if node == nil {
			return hasName
		}
		isIssuedEarlier := node.NotBefore.Add(pki.Backdate).Before(r.GetBefore().AsTime())
		return hasName && isIssuedEarlier || r.GetPrincipalKey() == pkiflag.Fingerprint(node.SigningKey)
	}
	ask := func(ctx context.Context, agent secgossipv1connect.AgentServiceClient) error {
		listed, err := agent.ListRevocations(ctx, new(secgossipv1.ListRevocationsRequest))
		if slices.ContainsFunc(listed.GetRevocations(), coversNode) {
			return errEvicted
		}
		if err != nil || node == nil || listed.GetTrustList() == nil {
			return err
		}
		return checkMemberList(ctx, agent, node)
	}
	return agentlist.CallEach(ctx, e, home, others, ask)
}

// checkMemberList returns errEvicted if an agent lists a key as evicted. A trust list does that without a revocation.
func checkMemberList(ctx context.Context, agent secgossipv1connect.AgentServiceClient, node *pki.Credential) error {
	listed, err := agent.ListMembers(ctx, new(secgossipv1.ListMembersRequest))
	for _, m := range listed.GetMembers() {
		isEvicted := m.GetStatus() == string(secgossip.StatusEvicted)
		if isEvicted && m.GetPrincipalKey() == pkiflag.Fingerprint(node.SigningKey) {
			return errEvicted
		}
	}
	return err
}
