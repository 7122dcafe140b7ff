package evictcmd

import (
	"cmp"
	"slices"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/agentlist"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/startup"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/trustlist"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

func listOwnAgents(e *cli.Env, home homedir.Home) ([]homedir.Agent, error) {
	list, err := agentlist.Read(e, home)
	if err != nil {
		return nil, err
	}
	return list.Agents, nil
}

// updateAgents adds the keeper that has confirmed a trust list to the laptop's agents, and names the ended agents.
func (c *recoveryCommand) updateAgents(home homedir.Home, plan *trustlist.Plan, remote *trustlist.Remote) error {
	if remote == nil {
		return nil
	}
	e := c.e
	if remote.Start.StartCommand != "" {
		e.Warn("{}", startup.DescribeManualStart(plan.Node, remote.Start))
	}
	for _, warning := range remote.Start.Warnings {
		e.Warn("{}: {}", plan.Node, term.SafeText(warning))
	}
	agents, err := listOwnAgents(e, home)
	if err != nil || !home.HasClientAlone() {
		return nil // the confirmation has reported a broken client
	}
	for _, name := range plan.ListEndedAgents(agents) {
		e.Warn("{} is now locked out, but is still in this client's agent list. To remove it, run {}",
			name, problem.Here("secgossip agents remove {1}", name))
	}
	keeper := cmp.Or(remote.Keeper, remote.Start.Agent)
	if keeper.Addr == "" || slices.Contains(lists.Convert(agents, homedir.Agent.String), keeper.String()) {
		return nil
	}
	return agentlist.StoreKeeper(e, home, keeper)
}

// connectToAgent returns a session that calls only the given agent.
func (c *recoveryCommand) connectToAgent(agent homedir.Agent) (*session.Session, error) {
	return c.e.CopyWithAddr(agent.String()).Connect()
}
