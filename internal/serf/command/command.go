// Package command is the command line of Serf, for an agent of ours. What it writes to
// stdout, and its exit codes, are Serf's. What Serf does not say goes to stderr.
package command

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/secgossip/secgossip/internal/serf"
	"github.com/secgossip/secgossip/internal/serf/config"
)

// Host is the program that this command line is a part of.
type Host struct {
	Stdout, Stderr io.Writer
	Read           context.Context // ends when nobody reads Stdout any more; nil: that is not known

	// Connect returns the agent at an address, or at that of the home if it is empty.
	Connect func(addr string) (serf.Agent, error)
	// Hint returns the next step that goes with an error, or nothing.
	Hint func(error) string
	// RunAgent runs an agent with Serf's settings, of the command line and of files and
	// folders, and returns its exit code.
	RunAgent func(flags config.Config, files []string) int
}

// command is one of Serf's commands.
type command struct {
	name, summary string
	arguments     string // of its usage
	run           func(*call) error
}

func commands() []command {
	return []command{
		{"agent", "Run an agent", "[options]", runAgent},
		{"event", "Fire an event on every host", "[options] name payload", runEventCommand},
		{"force-leave", "Mark a failed member as left", "[options] name", runForceLeaveCommand},
		{"info", "Show agent statistics", "[options]", runInfoCommand},
		{"join", "Join the cluster through the addresses of members", "[options] address ...", runJoinCommand},
		{"keygen", "Print a random key, which no agent of secgossip needs", "", runKeygenCommand},
		{"keys", "List gossip keys by their fingerprints", "[options]", runKeysCommand},
		{"leave", "Leave the cluster and stop the agent", "[options]", runLeaveCommand},
		{"members", "List the members of the cluster", "[options]", runMembersCommand},
		{"monitor", "Show the agent's log and events", "[options]", runMonitorCommand},
		{"query", "Send a query to every host and show the answers", "[options] name payload", runQueryCommand},
		{"reachability", "Check whether every host can be reached", "[options]", runReachabilityCommand},
		{"rtt", "Estimate the round trip between two nodes", "[options] node1 [node2]", runRTTCommand},
		{"tags", "Change the tags of the agent's node", "[options]", runTagsCommand},
		{"version", "Print the version of Serf that this follows", "", runVersionCommand},
	}
}

// The exit codes of Serf.
const (
	exitDone           = 0
	exitFailed         = 1
	exitUnknownCommand = 127 // there is no such command
)

// Run runs a command line of Serf's and returns its exit code.
func Run(host Host, args []string) int {
	if host.Read == nil {
		host.Read = context.Background()
	}
	name := ""
	if len(args) > 0 {
		name, args = args[0], args[1:]
	}
	if name == "-v" || name == "--version" {
		name = "version"
	}
	all := commands()
	i := slices.IndexFunc(all, func(c command) bool { return c.name == name })
	if i < 0 {
		fmt.Fprintf(host.Stderr, "Usage: serf [--version] [--help] <command> [<args>]\n\nAvailable commands are:\n")
		for _, c := range all {
			fmt.Fprintf(host.Stderr, "    %-12s    %s\n", c.name, c.summary)
		}
		fmt.Fprintln(host.Stderr)
		if name == "-h" || name == "-help" || name == "--help" {
			return exitDone
		}
		return exitUnknownCommand
	}
	c := newCall(host, all[i], args)
	return c.exit(all[i].run(c))
}
