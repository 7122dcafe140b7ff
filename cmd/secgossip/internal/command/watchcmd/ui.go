package watchcmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/console"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/ui"
	"github.com/secgossip/secgossip/internal/host/errno"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/rpcauth"
)

// NewUICmd returns the command `ui`.
func NewUICmd(e *cli.Env) *cobra.Command {
	var listen string
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Show the cluster in a browser on this host",
		Example: `  # Start the console and print its URL
  secgossip ui`,
		RunE: withSocketSession(e, func(cmd *cobra.Command, s *session.Session) error {
			listener, err := ui.Listen(listen)
			switch {
			case errors.Is(err, ui.ErrAddress):
				return fmt.Errorf("%w: --listen %w", session.ErrUsage, err)
			case errors.Is(err, errno.AddrInUse):
				return problem.New(err, "choose another port with --listen")
			case err != nil:
				return err
			}
			ctx, stop := e.UntilInterrupted(cmd.Context())
			defer stop()
			w, canFire := cluster.NewWatcher(s), s.IsGranted(rpcauth.FireEvent) // the agent still checks each event
			format := console.HintFormat(e.LocalizeHint)
			page := &ui.Page{
				View: func() ui.View { return console.BrowserViewOf(w.Snapshot(), canFire, format) },
				Runs: func(ctx context.Context, host, id, name string) ([]ui.Run, error) {
					return console.ReadPageRuns(ctx, s, w.Snapshot().Health.Node, host, id, name)
				},
				Jobs: func(ctx context.Context) (ui.JobList, error) { return console.ReadJobs(ctx, s, w) },
				JobRuns: func(ctx context.Context, job, host string) (ui.RunList, error) {
					return console.ReadJobRuns(ctx, s, job, host)
				},
				Event: func(ctx context.Context, id, name string) (ui.Event, error) {
					return console.ReadEvent(ctx, s, id, name)
				},
				Security: func(ctx context.Context, part string) ([]ui.Table, error) {
					return console.ReadSecurity(ctx, s, w.Snapshot(), format, part)
				},
				Fire: func(ctx context.Context, name, payload string) (string, error) {
					return console.FireEvent(ctx, s, name, payload)
				},
			}
			view := struct {
				URL string `json:"url"`
			}{page.URL(listener)}
			if err := e.PrintResult(view, func(out io.Writer) { fmt.Fprintf(out, "Open %s\n", view.URL) }); err != nil {
				return err
			}
			go w.Run(ctx)
			go w.FollowWarnings(ctx)
			return page.Serve(ctx, listener)
		}),
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:7375", "listen on the loopback `ADDRESS:PORT`")
	return cmd
}
