package main

import (
	"cmp"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// announceHost names the agent before a command changes its host, unless the home has a node.
func (e *env) announceHost(s *session.Session, action string) {
	agent, err := homedir.ParseAgent(firstAgentOf(s.Agents))
	if !s.IsClientOnly || err != nil {
		return
	}
	node := term.SafeText(cmp.Or(agent.Node, homedir.AgentAt(s.Operator, agent.Addr).Node, "the agent"))
	e.warn("{} {} at {}", action, node, term.SafeText(agent.Addr))
}
