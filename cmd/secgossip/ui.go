package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/ui"
	"github.com/secgossip/secgossip/internal/host/errno"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
)

func newUICmd(e *env) *cobra.Command {
	var listen string
	cmd := &cobra.Command{
		Use:     "ui",
		Short:   "Show the cluster in a browser on this host",
		Example: "  secgossip ui",
		RunE: e.withSocketSession(func(cmd *cobra.Command, s *session) error {
			listener, err := ui.Listen(listen)
			switch {
			case errors.Is(err, ui.ErrAddress):
				return fmt.Errorf("%w: --listen %w", errUsage, err)
			case errors.Is(err, errno.AddrInUse):
				return problem.New(err, "choose another port with --listen")
			case err != nil:
				return err
			}
			ctx, stop := e.untilInterrupted(cmd.Context())
			defer stop()
			w, canFire := newWatcher(s), s.isGranted(rpcauth.FireEvent) // the agent still checks each event
			page := &ui.Page{
				View: func() ui.View { return pageOf(w.latestView(), canFire) },
				Runs: w.readPageRuns, Do: s.performBrowserAction,
			}
			view := struct {
				URL string `json:"url"`
			}{page.URL(listener)}
			if err := e.printResult(view, func(out io.Writer) { fmt.Fprintf(out, "Open %s\n", view.URL) }); err != nil {
				return err
			}
			go w.run(ctx)
			go w.keepStreaming(ctx, w.readWarnings, func(view *clusterView, problem string) {
				view.warningLines = []string{problem}
			})
			return page.Serve(ctx, listener)
		}),
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:7375", "listen on the loopback `ADDRESS:PORT`")
	return cmd
}

// performBrowserAction performs an action that the user requested in the browser.
func (s *session) performBrowserAction(ctx context.Context, action string, input map[string]string) (string, error) {
	if action != "event" || s.operator == nil {
		return "", fmt.Errorf("%q cannot be done here", action)
	}
	event, err := s.Fire(ctx, rpcauth.EventRequest{Name: input["name"], Payload: []byte(input["payload"])})
	if err != nil {
		return "", errors.New(rpc.ErrorText(explainUncertainDelivery(event, s.explainCallError(err))))
	}
	return fmt.Sprintf("Event %s was sent.", event.ID), nil
}

// maxWarningLines is the maximum number of log lines that the page shows.
const maxWarningLines = 200

// readWarnings copies the warnings in the agent's log, which include refusals, to the view.
func (w *watcher) readWarnings(ctx context.Context) error {
	stream, err := w.session.StreamLogs(ctx, &secgossipv1.StreamLogsRequest{Level: "warn"})
	return readAll(w.session, stream, err, func(batch *secgossipv1.StreamLogsResponse) error {
		var lines []string
		for _, line := range slices.Backward(batch.GetLines()) {
			lines = append(lines, safeText(line))
		}
		w.updateView(func(view *clusterView) {
			lines = append(lines, view.warningLines...)
			view.warningLines = lines[:min(len(lines), maxWarningLines)]
		})
		return nil
	})
}
