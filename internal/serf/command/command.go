// Package command implements Serf's command line on top of a secgossip agent.
//
// Run executes one command. The calling program supplies the streams and the connection in a Host. The output
// on stdout and the exit codes are the same as in Serf. Any additional message goes to stderr.
package command

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"

	"github.com/secgossip/secgossip/internal/serf"
	"github.com/secgossip/secgossip/internal/serf/config"
)

// Host holds the streams and callbacks that the calling program provides.
type Host struct {
	Stdout, Stderr io.Writer
	Read           context.Context // ends when the reader closes Stdout; may be nil

	// Connect returns the agent at addr. An empty addr selects the agent of the home.
	Connect func(addr string) (serf.Agent, error)
	// Hint returns advice on how to fix an error, or "".
	Hint func(error) string
	// DefineAgentFlags adds the flags of an agent that Serf lacks.
	DefineAgentFlags func(*flag.FlagSet)
	// RunAgent runs an agent and returns its exit code. flags holds Serf's settings from the command line,
	// and files lists Serf's settings files and folders.
	RunAgent func(flags config.Config, files []string) int
}

// command is one of Serf's commands.
type command struct {
	name, summary string
	arguments     string // arguments in the usage line
	run           func(*call) error
}

func commands() []command {
	return []command{
		{"agent", "Run an agent", "[options]", runAgent},
		{"event", "Fire an event on every host", "[options] name payload", runEventCommand},
		{"force-leave", "Mark a failed member as left", "[options] name", runForceLeaveCommand},
		{"info", "Show agent statistics", "[options]", runInfoCommand},
		{"join", "Join the cluster through the addresses of members", "[options] address ...", runJoinCommand},
		{"keygen", "Print a random key, which secgossip does not need", "", runKeygenCommand},
		{"keys", "List gossip keys by their fingerprints", "[options]", runKeysCommand},
		{"leave", "Leave the cluster and stop the agent", "[options]", runLeaveCommand},
		{"members", "List the members of the cluster", "[options]", runMembersCommand},
		{"monitor", "Show the agent's log and events", "[options]", runMonitorCommand},
		{"query", "Send a query to every host and show the answers", "[options] name payload", runQueryCommand},
		{"reachability", "Check whether every host can be reached", "[options]", runReachabilityCommand},
		{"rtt", "Estimate the round trip between two nodes", "[options] node1 [node2]", runRTTCommand},
		{"tags", "Change the tags of the agent's node", "[options]", runTagsCommand},
		{"version", "Print the compatible version of Serf", "", runVersionCommand},
	}
}

// The exit codes of Serf.
const (
	exitDone           = 0
	exitFailed         = 1
	exitUnknownCommand = 127
)

// Run runs a Serf command line and returns its exit code.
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
	return c.reportAndExitCode(all[i].run(c))
}
