package cli

import (
	"cmp"
	"fmt"
	"os"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// This file serves the commands for a single host. A laptop calls its first agent, which the user has not chosen.

// AnnounceHost names the agent before a command changes its host, unless the home has a node.
func (e *Env) AnnounceHost(s *session.Session, action string) {
	agent, err := homedir.ParseAgent(session.FirstAgentOf(s.Agents))
	if !s.IsClientOnly || err != nil {
		return
	}
	node := term.SafeText(cmp.Or(agent.Node, homedir.AgentAt(s.Operator, agent.Addr).Node, "the agent"))
	e.Warn("{} {} at {}", action, node, term.SafeText(agent.Addr))
}

// AnnounceShownHost is like AnnounceHost for a command that only reads. It prints nothing if the user has named the
// host.
func (e *Env) AnnounceShownHost(s *session.Session) {
	if !isOneAgent(e.RPCAddr) {
		e.AnnounceHost(s, "showing")
	}
}

func isOneAgent(addr string) bool { return addr != "" && session.FirstAgentOf(addr) == addr }

// CheckHostOfTags returns an error unless the command can call the host whose tags the user means.
func (e *Env) CheckHostOfTags() error {
	useFile := problem.Do("set `tag` in a file of that host's folder, such as site/web/config.d/tags.yaml, and run {}",
		problem.OnOther("secgossip apply site/hosts"))
	if home, err := e.Home(); err == nil && home.HasNodeAlone() {
		return problem.New(problem.Errorf(homedir.ErrMissing, "cannot change the tags: this host has no client"),
			"edit `tag` in this host's config.yaml, and run {}. If you manage this host with `apply`, {}",
			problem.Here("secgossip reload"), useFile)
	}
	return e.requireChosenHost(useFile)
}

// CheckLeavingHost returns an error unless the user has chosen the host that leaves.
func (e *Env) CheckLeavingHost() error {
	return e.requireChosenHost(problem.Do("run {} as root on that host", problem.OnOther("secgossip leave")))
}

// requireChosenHost returns a usage error if the home has only a client, and neither the user nor a local address
// selects one agent. Serf's variable counts as --rpc-addr. otherWay is the hint for hosts that are no keepers.
func (e *Env) requireChosenHost(otherWay problem.Fix) error {
	home, err := e.Home()
	if err != nil || !home.HasClientAlone() {
		return nil // the connection reports a missing home
	}
	e.RPCAddr = cmp.Or(e.RPCAddr, os.Getenv(SerfAddrVariable))
	first, err := homedir.ParseAgent(session.FirstAgentOf(cmp.Or(e.RPCAddr, home.Client().RPCAddr(), DefaultRPC)))
	if err != nil || isOneAgent(e.RPCAddr) || IsLocalAddress(first.Addr) {
		return nil
	}
	return problem.New(fmt.Errorf("%w: this command changes one host, and you have not chosen one", session.ErrUsage),
		"{}. If the host accepts calls, as a keeper does, you can instead add --rpc-addr with its address from {}",
		otherWay, problem.Here("secgossip agents"))
}
