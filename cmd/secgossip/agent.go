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
	"github.com/secgossip/secgossip/keyring"
)

func newAgentCmd(e *env) *cobra.Command {
	var flags settings.Settings
	var tags []string
	var files []string
	var check bool
	cmd := &cobra.Command{
		Use:     "agent",
		Short:   "Run the agent",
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
			if hint := at.OwnerHint(); hint != "" && errors.Is(badFile, keyring.ErrPermissions) {
				badFile = &home.Problem{Err: badFile, Next: hint}
			}
			e.warnOfCopies(file)
			doubts := errors.Join(file.CheckNames(), inFile.CheckFilters())
			if !check && doubts != nil { // only warn, because earlier releases accepted these settings
				e.warn(doubts.Error())
				doubts = nil
			}
			theirs, badTheirs := e.settingsOfSerf(at)
			// Command-line flags override the files, also after a reload.
			complete := func(inFile settings.Settings) settings.Settings {
				return settings.Default().Merge(inFile).Merge(theirs).Merge(flags)
			}
			all := complete(inFile)
			// Report all mistakes at once, so that the user can fix them in one pass.
			mistakes := errors.Join(badFile, doubts, badTags, badTheirs)
			if check && readable {
				_, ignored := all.FolderHandlers(settings.ListFolder(at))
				for _, warning := range ignored {
					e.warn(warning)
				}
				if err := agent.Check(at, all, mistakes); err != nil {
					return err
				}
				return e.printResult(map[string]bool{"ok": true}, e.withHints(func(w io.Writer) {
					fmt.Fprintln(w, "An agent can start with these settings, and its handlers can run")
					if pid := at.LockedBy(); pid != "" {
						fmt.Fprintf(w, "An agent is running with this home, process %s: run `secgossip reload` or restart it to apply the settings\n", pid)
					}
				}))
			}
			if err := errors.Join(mistakes, all.Check()); err != nil {
				return fmt.Errorf("%w: %w", agent.ErrSetup, err)
			}
			again := func() (settings.Settings, error) {
				inFile, err := file.Reread()
				e.warnOfCopies(file)
				return complete(inFile), errors.Join(err, inFile.CheckFilters())
			}
			return e.runAgent(at, all, agent.Source{Reread: again, Check: file.Watch(complete).Check})
		},
	}
	defaults := settings.Default()
	f := cmd.Flags()
	f.StringVar(&flags.Bind, "bind", "", "listen for gossip on `ADDRESS[:PORT]`, UDP and TCP (default "+defaults.Bind+")")
	f.StringArrayVar(&flags.Advertise, "advertise", nil, "advertise `ADDRESS[:PORT]` to other members; repeatable")
	f.StringVar(&flags.MetricsAddr, "metrics-addr", "", "serve metrics on `ADDRESS:PORT` or unix:PATH, without authentication (default off)")
	f.StringArrayVar(&flags.Join, "join", nil, "join through the member at `ADDRESS[:PORT]`; at least one must answer; repeatable")
	f.StringArrayVar(&flags.RetryJoin, "retry-join", nil, "join through `ADDRESS[:PORT]`, and retry until a member answers. Both join flags also accept srv:NAME, and exec:PATH [ARGUMENT...] for a program that prints addresses")
	f.StringVar(&flags.Discover, "discover", "", "find nodes that use this `NAME` on the local network with multicast DNS (default off)")
	f.StringVar(&flags.MDNSIface, "mdns-iface", "", "use this network `INTERFACE` for --discover (default: chosen by the system)")
	f.StringVar(&flags.RetryInterval, "retry-interval", "", "wait this `DURATION` between attempts of --retry-join, with 25% jitter (default "+defaults.RetryInterval+")")
	f.IntVar(&flags.RetryMax, "retry-max", 0, "give up after this `NUMBER` of --retry-join attempts; 0 means no limit")
	f.BoolVar(&flags.LeaveOnTerminate, "leave-on-terminate", false, "also leave the cluster on SIGTERM")
	f.BoolVar(&flags.SkipLeaveOnInterrupt, "skip-leave-on-interrupt", false, "do not leave the cluster on SIGINT")
	f.BoolVar(&flags.Rejoin, "rejoin", false, "rejoin the cluster at startup, even after secgossip leave")
	f.BoolVar(&flags.Replay, "replay", false, "if there is no event journal, also accept events fired before the agent started")
	f.BoolVar(&flags.SignedOnly, "signed-reports-only", false, "ignore unsigned reports about members, which older agents send")
	f.StringVar(&flags.ReconnectTimeout, "reconnect-timeout", "", "remove a failed member after this `DURATION` (default "+formatDefaultDuration(defaults.ReconnectTimeout)+")")
	f.StringVar(&flags.TombstoneTimeout, "tombstone-timeout", "", "remove a member that left after this `DURATION` (default "+defaults.TombstoneTimeout+")")
	f.StringArrayVar(&flags.EventHandlers, "event-handler", nil, "run `[FILTER=]PROGRAM` on events; PROGRAM is a path or a command line; separate filters with commas; repeatable")
	f.StringArrayVar(&flags.HandlerWritable, "handler-writable", nil, "allow handlers to write to `PATH`; repeatable")
	f.BoolVar(&flags.HandlerNetwork, "handler-network", false, "allow handlers to use the network, unless their own settings forbid it")
	f.BoolVar(&flags.HandlerGroups, "handler-groups", false, "give handlers the groups of their user, such as docker")
	f.BoolVar(&flags.HandlerHome, "handler-home", false, "give handlers the home of their user, read-only")
	f.StringVar(&flags.HandlerUser, "handler-user", "", "run handlers as `USER` if the agent is root (default "+settings.DefaultHandlerUser+")")
	f.StringVar(&flags.AgentUser, "agent-user", "", "run the network process as `USER` if the agent is root (default "+settings.DefaultAgentUser+", else an unused uid)")
	f.StringVar(&flags.LocalGroup, "local-group", "", "allow members of this Unix `GROUP` to inspect and reload the agent, like root (default none)")
	f.StringVar(&flags.RotateEvery, "rotate-every", "", "on a keeper, replace the gossip key after this `DURATION` (default "+defaults.RotateEvery+")")
	f.StringVar(&flags.HandlerTimeout, "handler-timeout", "", "stop a handler after this `DURATION` (default "+defaults.HandlerTimeout+")")
	f.StringVar(&flags.HandlerSandbox, "handler-sandbox", "", "set the sandbox `MODE`: strict, or reduced to run handlers even if the kernel cannot fully confine them (default "+defaults.HandlerSandbox+")")
	f.StringVar(&flags.StateDir, "state-dir", "", "write state to `DIR`, so that the home can be read-only (default $STATE_DIRECTORY, or "+home.InstalledStateDir+" for "+home.InstalledHome+" if it exists, else the home)")
	f.StringVar(&flags.Keyring, "keyring", "", "store gossip keys in this `PLACE`: disk, or memory to fetch them from a member at every start; keepers need disk (default "+defaults.Keyring+")")
	f.StringVar(&flags.UnlockPassphraseFile, "unlock-passphrase-file", "", "decrypt the node's keys with the passphrase in `FILE` (default: the systemd credential, or node/unlock.key)")
	f.StringVar(&flags.UnlockIdentityFile, "unlock-identity-file", "", "decrypt the node's keys with the age identity in `FILE`")
	f.StringArrayVar(&tags, "tag", nil, "set the tag `NAME=VALUE` on this node; repeatable")
	f.StringVar(&flags.Profile, "profile", "", "use the timing profile `NAME`: lan, wan, local or internet (default internet on a public address, else lan)")
	f.StringVar(&flags.LogLevel, "log-level", "", "log at this `LEVEL` and above: debug, info, warn or error (default "+defaults.LogLevel+")")
	f.StringVar(&flags.LogFormat, "log-format", "", "write the log in this `FORMAT`: text, or json with one object per line (default "+defaults.LogFormat+")")
	f.BoolVar(&check, "check", false, "only check the settings, home and handlers; exit code 2 means a problem")
	addFile := func(path string) error {
		files = append(files, path)
		return nil
	}
	f.Func("config-file", "read settings from `FILE`; repeatable, merged in order (default config.yaml and config.d in the home)", addFile)
	f.Func("config-dir", "read the settings files in `FOLDER`, merged in name order; repeatable", addFile)
	return cmd
}

// warnOfCopies prints a warning for each copy of a settings file.
func (e *env) warnOfCopies(files *settings.Files) {
	for _, path := range files.ListCopies() {
		e.warn(safeText(path) + " is not read, because its name looks like a backup copy")
	}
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
func (e *env) runAgent(at home.Home, all settings.Settings, source agent.Source) error {
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)
	e.stderr = logs.NewFormatWriter(all.LogFormat, e.stderr) // the final error uses the log format, too
	fmt.Fprintln(e.stderr, "==> Starting secgossip agent...")
	return agent.Run(release(), at, all, source, e.stderr, signals)
}
