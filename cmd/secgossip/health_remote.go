package main

import (
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/problem"
)

// nameHostInFixes adapts the problems from the agent of node for a client on another host, such as a laptop. If a fix
// works only on the agent's host, the fix names that host, and its commands do not get the client's flags.
func nameHostInFixes(problems []*secgossipv1.Problem, node string) {
	for _, p := range problems {
		if len(p.GetNodes()) == 0 && isFixedOnHost(p) {
			p.Next, p.Commands = "on "+node+": "+p.GetNext(), nil
		}
	}
}

// isFixedOnHost reports whether the fix of p needs the host of the agent that has reported p.
func isFixedOnHost(p *secgossipv1.Problem) bool {
	for command, label := range p.GetCommands() {
		// Commands has only the first word of `keys rotate` and `keys status`.
		if label == "" && command != "keys" && !slices.Contains(clusterCommands, command) {
			return true
		}
	}
	return codeOf(p) == problem.RootOnHost.Code // the fix for a backup has no command
}
