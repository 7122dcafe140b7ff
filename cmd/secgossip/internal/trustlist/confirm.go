package trustlist

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/pki"
)

// confirmList sends the list again with the laptop's own client, because the host may have dropped it. Only a keeper
// other than the host can confirm the list, unless the host is the only keeper.
func (r *Remote) confirmList(
	ctx context.Context, plan *Plan, req *secgossipv1.TakeTrustListRequest,
) (*secgossipv1.TakeTrustListResponse, error) {
	// A keeper may refuse the client until it has the list, so the host spreads the list first.
	_, _ = r.sendList(ctx, &secgossipv1.TakeTrustListRequest{List: req.GetList(), WaitFor: plan.listKeepers()})
	known, _ := r.ListAgents() // Connect reports a broken client
	var failures []string
	for _, keeper := range r.findKeepers(plan, known) {
		spread, err := r.callKeeper(ctx, keeper, req)
		if err != nil {
			failures = append(failures, keeper.String()+": "+rpc.ErrorText(session.RootCause(err)))
			continue
		}
		r.Keeper = keeper
		if keeper.Node == string(plan.Node) && len(plan.listKeepers()) > 1 {
			return spread, r.newUnconfirmedError(failures)
		}
		return spread, nil
	}
	claimed, err := r.sendList(ctx, req)
	return claimed, errors.Join(err, r.newUnconfirmedError(failures))
}

func (r *Remote) callKeeper(
	ctx context.Context, keeper homedir.Agent, req *secgossipv1.TakeTrustListRequest,
) (*secgossipv1.TakeTrustListResponse, error) {
	s, err := r.Connect(keeper)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	return callWithList(ctx, s, req)
}

func (r *Remote) newUnconfirmedError(failures []string) error {
	cause := cmp.Or(strings.Join(failures, "; "), "every other keeper is stopped or has no known address")
	return problem.New(
		fmt.Errorf("the result was reported only by %s, and no other keeper has confirmed it: %s%.0w",
			r.Laptop.Destination, term.SafeText(cause), session.ErrNotReached),
		"run the command again when this machine can reach a keeper. "+
			"To specify its address, use --rpc-addr NAME@HOST:PORT")
}

// findKeepers returns the addresses at which the keepers on the list may answer. The host of --via comes last. The
// laptop's agents may be older than the keepers, so the result includes the addresses from the records.
//
// Threat K31: the records can give any host the role of a keeper, but only the root key certifies an issuing key.
func (r *Remote) findKeepers(plan *Plan, known []homedir.Agent) []homedir.Agent {
	var others, own []homedir.Agent
	for _, name := range plan.listKeepers() {
		if plan.HasKeeper && !plan.keepsIssuer(name) {
			continue
		}
		found := slices.DeleteFunc(slices.Clone(known), func(a homedir.Agent) bool { return a.Node != name })
		if name == string(plan.Node) {
			own = append(found, homedir.Agent{Node: name, Addr: cmp.Or(r.Start.Agent.Addr, r.Laptop.GuessAgentAddr())})
			continue
		}
		if host, ok := plan.HostOf(pki.Name(name)); ok {
			found = append(found, homedir.Agent{Node: name, Addr: net.JoinHostPort(host.String(), via.KeeperRPC[1:])})
		}
		others = append(others, found...)
	}
	return slices.CompactFunc(append(others, own...), func(a, b homedir.Agent) bool { return a.String() == b.String() })
}

// ListEndedAgents returns the names of the agents whose nodes are not on the list.
func (p *Plan) ListEndedAgents(agents []homedir.Agent) (names []string) {
	for _, agent := range agents {
		if _, err := pki.ParseName(agent.Node); err == nil && !p.isStaying(agent.Node) { // a pattern is no name
			names = append(names, agent.Node)
		}
	}
	return names
}
