package pkicmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/startup"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// newRelayCmd returns the command that --via runs on a host.
func newRelayCmd(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "relay",
		Short: "Carry out the requests of a remote --via command",
		Example: `  # Commands with --via run this on the host for you
  secgossip pki relay`,
		RunE: e.WithHome(func(cmd *cobra.Command, _ []string, home homedir.Home) error {
			server := via.Server{
				Home:       home,
				FormatHint: func(err error) string { return e.Hint("{}", session.HintOf(err)) },
				StartAgent: func(ctx context.Context, first settings.InitialConfig, mustRestart bool) (string, error) {
					agent := startup.AgentSetup{
						WritablePaths: first.HandlerWritable, IsService: startup.HasService(home),
					}
					_, err := agent.StartOrRestart(ctx, home, mustRestart)
					if agent.IsService || !mustRestart && home.LockedBy() != "" {
						return "", err
					}
					return startup.StartCommand(home), err
				},
			}
			return server.Serve(cmd.Context(), e.Stdin, e.Stdout)
		}),
	}
}
