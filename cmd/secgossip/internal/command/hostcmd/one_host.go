package hostcmd

import (
	"cmp"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// announceHost names the agent before a command changes its host, unless the home has a node.
func announceHost(e *cli.Env, s *session.Session, action string) {
	agent, err := homedir.ParseAgent(session.FirstAgentOf(s.Agents))
	if !s.IsClientOnly || err != nil {
		return
	}
	node := term.SafeText(cmp.Or(agent.Node, homedir.AgentAt(s.Operator, agent.Addr).Node, "the agent"))
	e.Warn("{} {} at {}", action, node, term.SafeText(agent.Addr))
}
