package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/rpc"
)

// clusterCommands lists the commands that may use any agent of the client. All other commands concern one host.
var clusterCommands = []string{
	"ban", "event", "evict", "force-leave", "get", "handlers outcome", "invite", "keys rotate", "keys status",
	"members", "pki list", "query", "set", "status", "stream", "top", "ui", "unban", "unset",
}

// isClusterCommand reports whether cmd may use any agent of the client.
func isClusterCommand(cmd *cobra.Command) bool {
	name := strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
	return slices.Contains(clusterCommands, name) || name == "handlers runs" && cmd.Flags().Changed("node")
}

// listAgents returns the agents that the command may call, as a list for client.New. addr comes from agentAddress.
func (e *env) listAgents(operator *homedir.Client, addr string) (string, error) {
	if !e.isForCluster {
		return firstAgentOf(addr), nil
	}
	if e.rpcAddr != "" {
		return addr, nil
	}
	all, err := homedir.WithFurtherAgents(operator, addr)
	if err != nil {
		return "", fmt.Errorf("%w: %w", errUsage, err)
	}
	return all, nil
}

func firstAgentOf(list string) string {
	first, _, _ := strings.Cut(list, ",")
	return first
}

// reportSkippedAgents makes the session print a warning whenever it skips one of its agents.
func (e *env) reportSkippedAgents(s *session) {
	if s.failover, _ = s.AgentServiceClient.(*rpc.Failover); s.failover == nil {
		return
	}
	s.failover.CanInspectAnyHost = true // cluster commands may show the view of any agent
	s.failover.OnSkip = func(agent string, reason error) {
		e.warn(fmt.Sprintf("skipped the agent %s: %s", safeText(agent), describeAgentError(reason)))
	}
}

// describeAgentError returns the reason for a failed call, without the agent's address.
func describeAgentError(err error) string { return safeText(rpc.ErrorText(rootCause(err))) }

// agentLabel returns the address of the agent in use, for error messages.
func (s *session) agentLabel() string {
	if s.failover != nil {
		return s.failover.Label()
	}
	return s.addr
}
