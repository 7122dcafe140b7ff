package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/secgossip/secgossip/internal/agent"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/logs"
	"github.com/secgossip/secgossip/internal/scalar"
	"github.com/secgossip/secgossip/internal/settings"
)

func newAgentCmd(e *env) *cobra.Command {
	var flags settings.Settings
	var tags []string
	var files []string
	var check bool
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Run the agent",
		Long: `agent runs this host's node until it is told to stop. It needs a home made by
init, enroll or pki issue.

Settings come from config.yaml in the home. Its keys have the names of these flags,
and a flag overrides them. SIGINT leaves the cluster, then stops; SIGTERM stops at
once, and the others list the node as failed until it is back. A second signal stops
at once. The next start rejoins by itself, but after "secgossip leave" only with
--rejoin.`,
		Example: "  secgossip agent --bind 0.0.0.0:7946 --advertise 203.0.113.7 --event-handler user:deploy=/usr/local/bin/deploy",
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			at, err := e.home()
			if err != nil {
				return err
			}
			flags.RPCAddr = e.rpcAddr
			var badTags error
			flags.Tags, badTags = parseTags("--tag", tags)
			cmd.Flags().Visit(func(flag *pflag.Flag) { flags.Reset = append(flags.Reset, flag.Name) })
			file := settings.NewFiles(at, files)
			inFile, badFile := file.Read()
			readable := badFile == nil
			if partly, ok := errors.AsType[*settings.Mistakes](badFile); ok {
				inFile, readable = partly.Rest, true
			}
			doubts := errors.Join(file.CheckNames(), inFile.CheckFilters())
			if !check && doubts != nil { // only warn, because earlier releases accepted these settings
				e.warn(doubts.Error())
				doubts = nil
			}
			theirs, badTheirs := e.settingsOfSerf(at)
			all := settings.Default().Merge(inFile).Merge(theirs).Merge(flags)
			// Report all mistakes at once, so that the user can fix them in one pass.
			mistakes := errors.Join(badFile, doubts, badTags, badTheirs)
			if check && readable {
				if err := agent.Check(at, all, mistakes); err != nil {
					return err
				}
				return e.printResult(map[string]bool{"ok": true}, e.withHints(func(w io.Writer) {
					fmt.Fprintln(w, "An agent can start with these settings, and its handlers can run")
					if pid := at.LockedBy(); pid != "" {
						fmt.Fprintf(w, "One is running with this home, process %s: `secgossip reload` or a restart makes it use them\n", pid)
					}
				}))
			}
			if err := errors.Join(mistakes, all.Check()); err != nil {
				return fmt.Errorf("%w: %w", agent.ErrSetup, err)
			}
			// Command-line flags also override the files after a reload.
			again := func() (settings.Settings, error) {
				inFile, err := file.Reread()
				return settings.Default().Merge(inFile).Merge(theirs).Merge(flags), errors.Join(err, inFile.CheckFilters())
			}
			return e.runAgent(at, all, again)
		},
	}
	defaults := settings.Default()
	f := cmd.Flags()
	f.StringVar(&flags.Bind, "bind", "", "`ADDRESS[:PORT]` to listen on for gossip, UDP and TCP (default "+defaults.Bind+")")
	f.StringArrayVar(&flags.Advertise, "advertise", nil, "`ADDRESS[:PORT]` others reach this node at; repeat for more")
	f.StringVar(&flags.MetricsAddr, "metrics-addr", "", "`ADDRESS:PORT` or unix:PATH to serve metrics at, without authentication (default off)")
	f.StringArrayVar(&flags.Join, "join", nil, "`ADDRESS[:PORT]` of a member to join by; at least one must answer")
	f.StringArrayVar(&flags.RetryJoin, "retry-join", nil, "`ADDRESS[:PORT]` of a member to join by, tried until one answers. Both also take srv:NAME, and exec:PATH [ARGUMENT...], a program that prints addresses")
	f.StringVar(&flags.Discover, "discover", "", "find nodes on the local network by multicast DNS, under this `NAME` (default off)")
	f.StringVar(&flags.MDNSIface, "mdns-iface", "", "network `INTERFACE` for --discover (default the system's choice)")
	f.StringVar(&flags.RetryInterval, "retry-interval", "", "`DURATION` between attempts of --retry-join, give or take a quarter (default "+defaults.RetryInterval+")")
	f.IntVar(&flags.RetryMax, "retry-max", 0, "`NUMBER` of attempts of --retry-join after which the agent gives up; 0 is no limit")
	f.BoolVar(&flags.LeaveOnTerminate, "leave-on-terminate", false, "leave the cluster on SIGTERM too")
	f.BoolVar(&flags.SkipLeaveOnInterrupt, "skip-leave-on-interrupt", false, "do not leave the cluster on SIGINT")
	f.BoolVar(&flags.Rejoin, "rejoin", false, "go back to the cluster at the next start even after secgossip leave")
	f.BoolVar(&flags.Replay, "replay", false, "without an event journal, also accept events fired before this start")
	f.BoolVar(&flags.SignedOnly, "signed-reports-only", false, "ignore what is said of members without a signature, as older agents do")
	f.StringVar(&flags.ReconnectTimeout, "reconnect-timeout", "", "remove a failed member after this `DURATION` (default "+formatDefaultDuration(defaults.ReconnectTimeout)+")")
	f.StringVar(&flags.TombstoneTimeout, "tombstone-timeout", "", "remove a member that left after this `DURATION` (default "+defaults.TombstoneTimeout+")")
	f.StringArrayVar(&flags.EventHandlers, "event-handler", nil, "`[FILTER=]PROGRAM` to run on events, a path or a command line; several filters have commas between them; repeat for more")
	f.StringArrayVar(&flags.HandlerWritable, "handler-writable", nil, "`PATH` that handlers may write to; repeat for more")
	f.BoolVar(&flags.HandlerNetwork, "handler-network", false, "handlers may use the network, unless their own settings say no")
	f.StringVar(&flags.HandlerUser, "handler-user", "", "`USER` that runs handlers when the agent is root (default "+settings.DefaultHandlerUser+")")
	f.StringVar(&flags.AgentUser, "agent-user", "", "`USER` of the network process when the agent is root (default "+settings.DefaultAgentUser+", else an unused uid)")
	f.StringVar(&flags.LocalGroup, "local-group", "", "`GROUP` of this host whose members may look at this agent and reload it, as root may (default none)")
	f.StringVar(&flags.RotateEvery, "rotate-every", "", "`DURATION` after which a keeper replaces the gossip key (default "+defaults.RotateEvery+")")
	f.StringVar(&flags.HandlerTimeout, "handler-timeout", "", "`DURATION` that a handler may run (default "+defaults.HandlerTimeout+")")
	f.StringVar(&flags.HandlerSandbox, "handler-sandbox", "", "`MODE`: strict, or reduced, which runs handlers also where the kernel cannot confine them fully (default "+defaults.HandlerSandbox+")")
	f.StringVar(&flags.StateDir, "state-dir", "", "`DIR` that the agent writes to, so that the home may be read-only (default $STATE_DIRECTORY, or "+home.InstalledStateDir+" for "+home.InstalledHome+" if it is there, else the home)")
	f.StringVar(&flags.Keyring, "keyring", "", "`PLACE` of the gossip keys: disk, or memory (not on a keeper), and then fetched from a member at every start (default "+defaults.Keyring+")")
	f.StringVar(&flags.UnlockPassphraseFile, "unlock-passphrase-file", "", "`FILE` with the passphrase that opens the node's keys (default the credential of systemd, or node/unlock.key)")
	f.StringVar(&flags.UnlockIdentityFile, "unlock-identity-file", "", "`FILE` with the age identity that opens the node's keys")
	f.StringArrayVar(&tags, "tag", nil, "`NAME=VALUE` this node tells the cluster; repeat for more")
	f.StringVar(&flags.Profile, "profile", "", "`NAME` of the timings: lan, wan, local or internet (default internet on a public address, else lan)")
	f.StringVar(&flags.LogLevel, "log-level", "", "`LEVEL`: debug, info, warn or error (default "+defaults.LogLevel+")")
	f.StringVar(&flags.LogFormat, "log-format", "", "`FORMAT`: text, or json, one object a line (default "+defaults.LogFormat+")")
	f.BoolVar(&check, "check", false, "check settings, home and handlers, change nothing, and end with 2 if anything is wrong")
	addFile := func(path string) error {
		files = append(files, path)
		return nil
	}
	f.Func("config-file", "settings `FILE`; repeat for more, which are merged in this order (default config.yaml and config.d in the home)", addFile)
	f.Func("config-dir", "`FOLDER` of settings files, merged by name; repeat for more", addFile)
	return cmd
}

// parseTags parses NAME=VALUE flags. It returns an error if a tag occurs twice.
func parseTags(flag string, list []string) (map[string]string, error) {
	tags := make(map[string]string)
	var problems []error
	for _, text := range list {
		name, content, err := scalar.ParsePair(text)
		if _, twice := tags[name]; twice {
			problems = append(problems, fmt.Errorf("%s %q is given twice", flag, name))
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("%s %w", flag, err))
			continue
		}
		tags[name] = content
	}
	return tags, errors.Join(problems...)
}

// runAgent runs an agent until a signal or a client stops it.
func (e *env) runAgent(at home.Home, all settings.Settings, again func() (settings.Settings, error)) error {
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)
	e.stderr = logs.NewFormatWriter(all.LogFormat, e.stderr) // the final error uses the log format, too
	fmt.Fprintln(e.stderr, "==> Starting secgossip agent...")
	return agent.Run(release(), at, all, again, e.stderr, signals)
}
