package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/rpc"
)

// isClusterCommand reports whether cmd may use any agent of the client.
func isClusterCommand(cmd *cobra.Command) bool {
	name := pathOf(cmd)
	return session.Commands[name].CanFailOver ||
		(name == "handlers" && cmd.Flag("all").Value.String() == "true")
}

// reportSkippedAgents makes the session print a warning whenever it skips one of its agents.
func (e *Env) reportSkippedAgents(s *session.Session) {
	s.Failover, _ = s.AgentServiceClient.(*rpc.Failover)
	if s.Failover == nil {
		return
	}
	s.Failover.CanInspectAnyHost = true // cluster commands may show the view of any agent
	s.Failover.OnSkip = func(agent string, reason error) {
		e.Warn(fmt.Sprintf("skipped the agent %s: %s", term.SafeText(agent), session.DescribeAgentError(reason)))
	}
}
