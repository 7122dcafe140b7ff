package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// agentList holds the agents of the client in a home.
type agentList struct {
	home     homedir.Home
	operator *homedir.Client // without a key
	agents   []homedir.Agent // in the order of preference
}

// agentView is one agent in the JSON output of `agents`.
type agentView struct {
	Node    string `json:"node"`
	Address string `json:"address"`
	Error   string `json:"error,omitempty"` // empty if the agent answers
}

func newAgentsCmd(e *env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "agents",
		Short:   "List the agents that this client calls",
		Example: "  secgossip agents",
		RunE:    e.withAgentList(func(context.Context, *env, *agentList, []string) error { return nil }),
	}
	cmd.AddCommand(&cobra.Command{
		Use:     "add [NODE@HOST:PORT]...",
		Short:   "Add agents, by default all keepers that answer",
		Example: "  secgossip agents add\n  secgossip agents add web-3@192.0.2.33:7373",
		Args:    cobra.ArbitraryArgs,
		RunE:    e.withAgentList(addAgents),
	}, &cobra.Command{
		Use:     "remove NODE",
		Short:   "Stop calling the agent of a node",
		Example: "  secgossip agents remove web-1",
		Args:    usageArgs(cobra.ExactArgs(1)),
		RunE:    e.withAgentList(removeAgent),
	})
	return cmd
}

// withAgentList returns a RunE function that passes the agents of the home to change, and then prints them.
func (e *env) withAgentList(
	change func(ctx context.Context, e *env, list *agentList, args []string) error,
) func(*cobra.Command, []string) error {
	return e.withHome(func(cmd *cobra.Command, args []string, home homedir.Home) error {
		if e.rpcAddr != "" {
			return fmt.Errorf("%w: --rpc-addr: this command uses the agents that the home lists", session.ErrUsage)
		}
		list, err := e.readAgentList(home)
		if err != nil {
			return err
		}
		if err := change(cmd.Context(), e, list, args); err != nil {
			return err
		}
		return e.printAgents(cmd.Context(), list)
	})
}

func (e *env) readAgentList(home homedir.Home) (*agentList, error) {
	operator, err := home.LoadClient(time.Now())
	if err != nil {
		return nil, e.explainMissingClient(home, err)
	}
	operator.Key.Destroy()
	first, _, err := e.agentAddress(home, e.rpcAddr, operator.RPCAddr)
	if err != nil {
		return nil, err
	}
	all, err := homedir.WithFurtherAgents(operator, first)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", session.ErrUsage, err)
	}
	list := &agentList{home: home, operator: operator}
	list.agents, err = homedir.ParseAgents(all)
	if err == nil && list.agents[0].Node == "" {
		list.agents[0] = homedir.AgentAt(operator, list.agents[0].Addr)
	}
	return list, err
}

// printAgents prints each agent, and whether it answers.
func (e *env) printAgents(ctx context.Context, list *agentList) error {
	var views []agentView
	for i, err := range e.checkAgents(ctx, list.home, list.agents) {
		agent := list.agents[i]
		if agent.Node == "" {
			agent = homedir.AgentAt(list.operator, agent.Addr) // the check has pinned the node
		}
		views = append(views, agentView{Node: agent.Node, Address: agent.Addr})
		if err != nil {
			views[i].Error = describeAgentError(err)
		}
	}
	return e.printResult(map[string][]agentView{"agents": views}, func(w io.Writer) {
		term.WriteTable(w, term.TableOf([]string{"NODE", "ADDRESS", "STATE"}, views, func(v agentView) []string {
			if v.Error == "" {
				v.Error = "answers"
			}
			return []string{term.SafeText(v.Node), term.SafeText(v.Address), v.Error}
		}))
	})
}

// addAgents adds the agents in args, or the keepers that answer if args is empty.
func addAgents(ctx context.Context, e *env, list *agentList, args []string) error {
	if len(args) == 0 {
		keepers, err := e.fetchKeepers(ctx, list.home, list.agents)
		if err != nil {
			return err
		}
		return e.addKeepers(ctx, list, keepers)
	}
	var added []homedir.Agent
	for _, arg := range args {
		agent, err := homedir.ParseAgent(arg)
		if err != nil || agent.Node == "" {
			return fmt.Errorf("%w: %.64q: want NODE@HOST:PORT, such as web-2@198.51.100.9:7373", session.ErrUsage, arg)
		}
		if err := checkAgentAddress(agent.Addr); err != nil {
			return fmt.Errorf("%w: %.64q: %w", session.ErrUsage, arg, err)
		}
		added = append(added, agent)
	}
	if err := e.checkNodeNames(ctx, list.home, added); err != nil {
		return err
	}
	return e.storeAddedAgents(list, added)
}

// storeAddedAgents appends agents to the list in the home. An agent replaces a further agent with the same address.
func (e *env) storeAddedAgents(list *agentList, added []homedir.Agent) error {
	for _, agent := range added {
		i := slices.IndexFunc(list.agents, func(a homedir.Agent) bool { return a.Addr == agent.Addr })
		switch {
		case i < 0:
			list.agents = append(list.agents, agent)
		case i > 0:
			list.agents[i] = agent
		}
	}
	if len(list.agents) > homedir.MaxClientAgents {
		return problem.New(fmt.Errorf("%w: a client has at most %d agents", session.ErrUsage, homedir.MaxClientAgents),
			"nothing was changed; {} removes an agent", problem.Here("secgossip agents remove NODE"))
	}
	if err := homedir.StoreFurtherAgents(list.operator, list.agents[1:]); err != nil {
		return err
	}
	e.recordChange("the agents of this client were changed")
	return nil
}

// removeAgent removes the agents that have the node name or the address in args. The next agent replaces a first agent.
func removeAgent(_ context.Context, e *env, list *agentList, args []string) (err error) {
	isNamed := func(a homedir.Agent) bool { return slices.Contains([]string{a.Node, a.Addr, a.String()}, args[0]) }
	kept := slices.DeleteFunc(slices.Clone(list.agents), isNamed)
	switch {
	case len(kept) == len(list.agents):
		listed := joinAgents(list.agents, ", ")
		return fmt.Errorf("%w: %.64q is no agent of this client, which has %s", session.ErrUsage, args[0],
			term.SafeText(listed))
	case len(kept) == 0:
		return problem.New(fmt.Errorf("%w: a client needs at least one agent", session.ErrUsage),
			"first add another agent: {}",
			problem.Here("secgossip agents add NODE@HOST:PORT"))
	case !isNamed(list.agents[0]):
		err = homedir.StoreFurtherAgents(list.operator, kept[1:])
	case !list.home.HasClientAlone():
		return fmt.Errorf("%w: the first agent of this home must stay, because it serves the commands for this host",
			session.ErrUsage)
	default:
		err = homedir.StoreAllAgents(list.operator, kept[0], kept[1:])
	}
	if err == nil {
		list.agents = kept
		e.recordChange("the agents of this client were changed")
	}
	return err
}
