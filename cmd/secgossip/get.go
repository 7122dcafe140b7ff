package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/rpcauth"
)

func newGetCmd(e *env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "get [NAME]",
		Short: "Show a value and the progress of each host",
		Example: "  secgossip get deploy\n  secgossip get --wait deploy\n" +
			"  secgossip get --history deploy\n  secgossip get",
		Args: usageArgs(cobra.MaximumNArgs(1)),
	}
	wait := cmd.Flags().Bool("wait", false, "wait for the handlers, at most 5m or as long as --timeout")
	history := cmd.Flags().Bool("history", false, "show the last 20 runs of each host for this name")
	var showsOutput bool
	addOutputFlag(cmd, &showsOutput)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		reader := valueReader{e}
		switch err := checkOutputFlag(showsOutput, *wait, "--wait"); {
		case err != nil:
			return err
		case *history && (len(args) == 0 || *wait):
			return fmt.Errorf("%w: --history needs the name of a value, and does not work with --wait",
				session.ErrUsage)
		case *history:
			show := func(ctx context.Context, s *session.Session) error { return e.showHistory(ctx, s, args[0]) }
			return explainValueError(e.callWith(cmd.Context(), reader.connect, show), args[0])
		case len(args) == 0 && *wait:
			return fmt.Errorf("%w: --wait needs the name of a value", session.ErrUsage)
		case len(args) == 0:
			return explainValueError(e.callWith(cmd.Context(), reader.connect, reader.listValues), "")
		case *wait:
			handlers := handlerWait{limit: defaultHandlerWait, showsOutput: showsOutput}
			if cmd.Flags().Changed("timeout") {
				handlers.limit = e.timeout
				reader = valueReader{e.copyWithTimeout(min(e.timeout, defaultTimeout))}
			}
			return session.Use(reader.connect, func(s *session.Session) error {
				return e.resumeValueWait(cmd.Context(), s, args[0], handlers)
			})
		}
		show := func(ctx context.Context, s *session.Session) error { return e.showValue(ctx, s, args[0]) }
		return explainValueError(e.callWith(cmd.Context(), reader.connect, show), args[0])
	}
	return cmd
}

// valueReader connects to an agent and lists its values for `get`.
type valueReader struct{ e *env }

// connect is like env.connect, but uses the host socket if the home has no client that may read values. Such a
// session sees only the progress of this host.
func (r valueReader) connect() (*session.Session, error) {
	return r.e.connectWithGrant(rpcauth.FireEvent, rpcauth.Monitor)
}

func (r valueReader) listValues(ctx context.Context, s *session.Session) error {
	listed, err := s.ListValues(ctx, new(secgossipv1.ListValuesRequest))
	if err != nil {
		return err
	}
	r.e.printStrandedValues(listed.GetStranded())
	views, rows := []*valueView{}, [][]string{{"NAME", "VALUE", "SET BY", "SET AT"}}
	for _, v := range listed.GetValues() {
		view := newValueView(v)
		by := term.SafeText(view.SetBy)
		if view.IsRevoked {
			by += " (evicted)"
		}
		views = append(views, view)
		setAt := view.SetAt.UTC().Format(time.RFC3339)
		rows = append(rows, []string{term.SafeText(view.Name), term.SafeText(view.Value), by, setAt})
	}
	return r.e.printResult(map[string]any{"values": views}, func(w io.Writer) {
		if len(views) == 0 {
			fmt.Fprintln(w, "No values.")
			return
		}
		term.WriteTable(w, rows)
	})
}

func (e *env) showValue(ctx context.Context, s *session.Session, name string) error {
	value, err := s.Get(ctx, name)
	if err != nil {
		return err
	}
	hosts, err := s.Progress(ctx, value)
	if err != nil {
		return err
	}
	view := newValueView(value)
	view.addHosts(hosts)
	defer e.noteVanishedHosts(ctx, s, name)
	if view.IsRevoked {
		e.warn(fmt.Sprintf("client %s was evicted, so no host starts this value any more. If it is right, set it again",
			term.SafeText(view.SetBy)))
	}
	return e.printResult(view, func(w io.Writer) {
		fmt.Fprintf(w, "%s is %s.\n", term.SafeText(view.Name), view.describe())
		term.WriteTable(w, view.hostRows(verdict.Get))
	})
}

// resumeValueWait runs `get --wait`.
func (e *env) resumeValueWait(ctx context.Context, s *session.Session, name string, wait handlerWait) error {
	deadline := time.Now().Add(wait.limit)
	value, err := cluster.AwaitCurrentValue(ctx, s, name, deadline)
	if err != nil {
		return explainValueError(s.ExplainCallError(err), name)
	}
	view := newValueView(value)
	e.printText("%s is %s.", term.SafeText(view.Name), view.describe())
	wait.limit = max(time.Until(deadline), min(wait.limit, time.Second))
	return interruptibly(ctx, func(ctx context.Context) error {
		return e.awaitValue(ctx, s, verdict.Get, value, view, wait)
	})
}
