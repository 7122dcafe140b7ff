package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/action"
)

func newActionCmd(e *env) *cobra.Command {
	var limit time.Duration // no default, because the agent has its own limit
	cmd := &cobra.Command{
		Use:     "action NAME",
		Short:   "Ask the agent to run an action for this handler",
		Example: "  secgossip action reload-haproxy",
		Args:    usageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if cmd.Flags().Changed("timeout") {
				e.timeout = limit
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, limit)
				defer cancel()
			}
			return e.askForAction(ctx, args[0])
		},
	}
	cmd.Flags().DurationVar(&limit, "timeout", 0, "wait this long for the command (default: the handler's time limit)")
	return cmd
}

func (e *env) askForAction(ctx context.Context, name string) error {
	if err := action.CheckName(name); err != nil {
		return fmt.Errorf("%w: %w", session.ErrUsage, err)
	}
	outcome, err := action.Ask(ctx, name)
	switch {
	case errors.Is(err, action.ErrNone) && os.Getenv(snapshotVariable) != "":
		return problem.New(fmt.Errorf("%w: this handler may not request any action", session.ErrForbidden),
			"list the action under `actions` in the handler's settings, and define its command under the top-level "+
				"`actions`")
	case errors.Is(err, action.ErrNone):
		return fmt.Errorf("%w: only a handler can ask for an action, while the agent runs it", session.ErrUsage)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("action %q: not finished within %s; it is still running", name, e.timeout)
	case err != nil:
		return err
	case outcome.Forbidden:
		reason, fix := problem.Split(action.ErrForbidden)
		return problem.New(fmt.Errorf("%w: action %q: %s", session.ErrForbidden, name, reason), "{}", fix.Fix)
	case outcome.Problem != "":
		return fmt.Errorf("action %q: %s", name, outcome.Problem)
	}
	err = e.printJSON(struct {
		Action   string `json:"action"`
		ExitCode int    `json:"exit_code"`
	}{name, outcome.ExitCode})
	if err == nil && outcome.ExitCode != 0 {
		return &actionError{name, outcome.ExitCode} // the note of the run names the log
	}
	return err
}

// actionError is returned if the command of an action fails. The process exits with the code of that command.
type actionError struct {
	name string
	code int
}

func (e *actionError) Error() string {
	return fmt.Sprintf("action %q: exit code %d", e.name, e.code)
}

// CommandExitCode returns the exit code of the action.
func (e *actionError) CommandExitCode() int { return e.code }
