package serfcmd

import (
	"context"
	"flag"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/agent"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/internal/serf"
	"github.com/secgossip/secgossip/internal/serf/command"
	"github.com/secgossip/secgossip/internal/serf/config"
)

// IsSerf reports whether the program was started under the name "serf", usually through a symbolic link.
func IsSerf(program string) bool {
	return strings.TrimSuffix(filepath.Base(program), ".exe") == "serf"
}

// RunSerf runs a Serf command line and returns its exit code. limit is how long to wait for the agent; zero
// means one minute.
func RunSerf(e *cli.Env, args []string, limit time.Duration) int {
	var s *session.Session
	defer func() {
		if s != nil {
			s.Close()
		}
	}()
	read, stop := e.UntilStdoutClosed(context.Background())
	defer stop()
	var handlerFlags settings.Values
	return command.Run(command.Host{
		Read:   read,
		Stdout: sanitizeIfTerminal(e.Stdout),
		Stderr: e.Stderr,
		Connect: func(addr string) (_ serf.Agent, err error) {
			e = e.CopyWithAddr(addr) // also for Hint
			checkHost := map[string]func() error{"leave": e.CheckLeavingHost, "tags": e.CheckHostOfTags}
			if check := checkHost[args[0]]; check != nil {
				if err := check(); err != nil {
					return serf.Agent{}, err
				}
			}
			open := e.Connect
			if (args[0] == "members" || args[0] == "info") && e.IsHandlerWithoutClient() {
				open = session.OpenSnapshot
			} else if slices.Contains([]string{"members", "info", "keys", "rtt"}, args[0]) {
				open = e.ConnectWithSocket
			}
			if s, err = open(); err != nil {
				return serf.Agent{}, err
			}
			agent := serf.New(s.Client)
			if limit > 0 {
				agent = agent.WithTimeout(limit)
			}
			return agent, nil
		},
		Hint: func(err error) string {
			if s != nil {
				err = s.ExplainCallError(err)
			}
			return term.SafeLines(e.LocalizeHint(session.HintOf(err)))
		},
		DefineAgentFlags: func(flags *flag.FlagSet) { defineHandlerFlags(flags, &handlerFlags) },
		RunAgent: func(flags config.Config, files []string) int {
			return serfAgent(e, flags, handlerFlags, files)
		},
	}, args)
}

// serfAgent runs `serf agent` and returns its exit code. The Serf settings override the settings of the home.
func serfAgent(e *cli.Env, flags config.Config, handlerFlags settings.Values, files []string) int {
	log := e.CopyWithStderr(e.Stdout).Log()
	log.Format = logs.Serf
	os.Stderr = os.Stdout // the network process inherits this as its stderr
	home, err := e.Home()
	if err != nil {
		log.Announce(err.Error())
		return session.ExitFailed
	}
	own := settings.NewFiles(home, nil)
	merge := func(inHome settings.Values, err error) (settings.Settings, error) {
		if err != nil {
			return settings.Settings{}, err
		}
		serfConfig, err := config.Read(files, settings.ReadTrusted)
		if err != nil {
			return settings.Settings{}, err
		}
		translated, err := translateSerfSettings(e, serfConfig.Merge(flags), home)
		if err != nil {
			return settings.Settings{}, err
		}
		return inHome.Merge(translated).Merge(handlerFlags).Parse()
	}
	all, err := merge(own.Read())
	if err != nil {
		log.Announce(term.SafeLines(err.Error()))
		return session.ExitFailed
	}
	signals, last := make(chan os.Signal, 4), make(chan os.Signal, 4)
	signal.Notify(last, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(last)
	var hasSkippedLeave atomic.Bool // as in Serf, stopping without leaving is a failure
	go func() {
		for s := range last {
			if s == syscall.SIGTERM && !all.LeaveOnTerminate || s == syscall.SIGINT && all.SkipLeaveOnInterrupt {
				hasSkippedLeave.Store(true)
			}
			signals <- s
		}
	}()
	log.Announce("Starting Serf agent...")
	reread := func() (settings.Settings, error) { return merge(own.Reread()) }
	err = agent.Run(e.Version, home, all, agent.Source{Reread: reread}, log, signals)
	if err != nil {
		log.Announce(term.SafeLines(rpc.ErrorText(err)))
		if hint := session.HintOf(err); hint != nil {
			e.Warn("hint: " + term.SafeLines(e.LocalizeHint(hint)))
		}
	}
	if err != nil || hasSkippedLeave.Load() {
		return session.ExitFailed
	}
	return session.ExitDone
}

// sanitizeIfTerminal returns a writer that replaces unprintable characters if w is a terminal. Otherwise it returns
// w, so that programs get unchanged output.
func sanitizeIfTerminal(w io.Writer) io.Writer {
	if _, ok := term.TerminalOf(w); ok {
		return printableWriter{w}
	}
	return w
}

type printableWriter struct{ io.Writer }

// Write replaces each character that could control the terminal with a question mark.
func (p printableWriter) Write(text []byte) (int, error) {
	shown := strings.Map(func(r rune) rune {
		if r == '\n' || r == '\t' || term.IsSafe(r) {
			return r
		}
		return '?'
	}, string(text))
	_, err := io.WriteString(p.Writer, shown)
	return len(text), err
}

// AddSerfFormatFlag adds Serf's --format flag to cmd. If the flag is set, the command has the output and the exit
// code of Serf.
func AddSerfFormatFlag(e *cli.Env, cmd *cobra.Command) *cobra.Command {
	var format string
	cmd.Flags().StringVar(&format, "format", "",
		"print Serf's output in this `FORMAT`: text or json. This also brings Serf's exit codes and its looser "+
			"filters, so a query's --tag then matches in part. In scripts, use --json")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if format == "" {
			return run(cmd, args)
		}
		line := []string{cmd.Name()}
		if e.RPCAddr != "" {
			line = append(line, "-rpc-addr="+e.RPCAddr)
		}
		cmd.Flags().Visit(func(flag *pflag.Flag) {
			if cmd.InheritedFlags().Lookup(flag.Name) != nil {
				return
			}
			values := []string{flag.Value.String()}
			if list, ok := flag.Value.(pflag.SliceValue); ok {
				values = list.GetSlice()
			}
			for _, value := range values {
				line = append(line, "-"+flag.Name+"="+value)
			}
		})
		limit := time.Duration(0)
		if typed := cmd.InheritedFlags().Lookup("timeout"); typed != nil && typed.Changed {
			limit = e.Timeout
		}
		if RunSerf(e, append(line, args...), limit) != session.ExitDone {
			return cli.ErrReported
		}
		return nil
	}
	return cmd
}
