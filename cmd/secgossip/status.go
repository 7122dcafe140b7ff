package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/console"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

func newStatusCmd(e *env) *cobra.Command {
	var wait string
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Show the health of the cluster",
		Example: "  secgossip status --wait converged --timeout 1m",
		RunE: func(cmd *cobra.Command, _ []string) error {
			reached, err := cluster.ConditionFor(wait, e.version)
			if err != nil {
				return err
			}
			deadline := time.Now().Add(e.timeout)
			if wait == "upgraded" {
				e.awaitUpgradedAgent(cmd.Context(), deadline)
			}
			warnings := e.listEmergencyWarnings()
			view, err := e.awaitHealth(cmd.Context(), deadline, reached)
			if err != nil {
				for _, warning := range warnings {
					e.warn("{}; {}", warning.Description, warning.Fix)
				}
				return err
			}
			view.Warnings = slices.Insert(view.Warnings, 0, warnings...)
			doctor.FormatHints(e.localizeHint, view.Warnings, view.HeldBack, view.Advice)
			if err := e.printResult(view, func(w io.Writer) { console.PrintHealth(w, view) }); err != nil {
				return err
			}
			switch {
			case wait == "" && len(view.Warnings) > 0 && !e.json && e.outputWidth() > 0:
				return errors.Join(errReported, view.AsError()) // the terminal shows the warnings already
			case wait == "":
				return view.AsError()
			case !reached(view):
				return view.TimeoutError(wait, e.version, e.timeout)
			}
			return nil // the condition of --wait is met
		},
	}
	cmd.Flags().StringVar(&wait, "wait", "", "first wait for `WHAT`: converged, upgraded, rotated or evicted=NAME")
	return cmd
}

// awaitHealth returns the health of the cluster when it meets a condition, or at the deadline.
func (e *env) awaitHealth(
	ctx context.Context, deadline time.Time, reached func(cluster.Health) bool,
) (cluster.Health, error) {
	s, err := e.connectWithSocket()
	if err != nil {
		return cluster.Health{}, err
	}
	defer s.Close()
	view, err := cluster.WaitUntil(ctx, s, deadline, reached)
	if own := e.socketAfter(err); own != nil {
		defer own.Close()
		s = own
		view, err = cluster.WaitUntil(ctx, s, deadline, reached)
	}
	// The agent is reachable, but no longer trusted.
	if err = s.ExplainCallError(err); errors.Is(err, pki.ErrExpired) || errors.Is(err, pki.ErrRevoked) {
		return view, problem.New(fmt.Errorf("%w: %v", cluster.ErrUnhealthy, err), "{}", session.HintOf(err))
	}
	if err != nil {
		return view, err
	}
	if len(view.Warnings) > 0 {
		e.warnOfStrandedValues(ctx, s, 0)
	}
	e.addClientExpiryWarning(s, &view)
	return view, nil
}

// awaitUpgradedAgent waits until an agent with the version of this program answers, or until the deadline. It connects
// again for each attempt, because the agent restarts meanwhile. The caller's next call reports any error.
func (e *env) awaitUpgradedAgent(ctx context.Context, deadline time.Time) {
	for time.Now().Before(deadline) {
		var view cluster.Health
		s, err := e.connectWithSocket()
		if err == nil {
			view, _, err = cluster.ReadHealth(ctx, s)
			err = s.ExplainCallError(err)
			s.Close()
		}
		isHopeless := errors.Is(err, session.ErrUsage) || session.ExitCode(err) == session.ExitForbidden
		if view.IsUpgraded(e.version) || isHopeless || !retry.Sleep(ctx, cluster.WaitPollInterval) {
			return
		}
	}
}
