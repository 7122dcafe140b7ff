package watchcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/agent/settings"
)

// NewMonitorCmd returns the command `monitor`.
func NewMonitorCmd(e *cli.Env) *cobra.Command {
	var level string
	cmd := &cobra.Command{
		Use:   "monitor",
		Short: "Follow the agent's log",
		Example: `  # Follow the log in full detail
  secgossip monitor --log-level debug`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			least, err := settings.ParseLevel(level)
			if err != nil {
				return fmt.Errorf("%w: --log-level %w", session.ErrUsage, err)
			}
			open := func(ctx context.Context, s *session.Session) (session.Receiver[*secgossipv1.StreamLogsResponse],
				error) {
				e.AnnounceShownHost(s)
				return s.StreamLogs(ctx, &secgossipv1.StreamLogsRequest{Level: strings.ToLower(least.String())})
			}
			return followStream(cmd.Context(), e, open, showLog)
		},
	}
	cmd.Flags().StringVar(&level, "log-level", "info",
		"show this `LEVEL` and above: debug, info, warn or error; can be lower than the agent's level")
	return cmd
}

func showLog(e *cli.Env, batch *secgossipv1.StreamLogsResponse) error {
	if n := batch.GetDropped(); n > 0 {
		fmt.Fprintf(e.Stderr, "secgossip: %d lines were lost because they were not read in time\n", n)
	}
	for _, line := range batch.GetLines() {
		if err := e.PrintRecord(map[string]string{"line": line}, func() string {
			return term.SafeText(line)
		}); err != nil {
			return err
		}
	}
	return nil
}
