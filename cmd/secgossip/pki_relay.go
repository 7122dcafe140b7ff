package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// newRelayCmd returns the command that --via runs on a host.
func newRelayCmd(e *env) *cobra.Command {
	return &cobra.Command{
		Use:     "relay",
		Short:   "Serve a command with --via on another machine",
		Example: "  secgossip pki relay",
		RunE: e.withHome(func(cmd *cobra.Command, _ []string, home homedir.Home) error {
			server := via.Server{
				Home:       home,
				FormatHint: func(err error) string { return e.hint("{}", session.HintOf(err)) },
				StartAgent: func(ctx context.Context, first settings.InitialConfig, mustRestart bool) (string, error) {
					agent := agentSetup{writablePaths: first.HandlerWritable, isService: hasService(home)}
					_, err := agent.startOrRestart(ctx, home, mustRestart)
					if agent.isService || !mustRestart && home.LockedBy() != "" {
						return "", err
					}
					return startCommand(home), err
				},
			}
			return server.Serve(cmd.Context(), e.stdin, e.stdout)
		}),
	}
}
