package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/rpc"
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
	e.addOutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch err := e.checkOutputFlag(*wait, "--wait"); {
		case err != nil:
			return err
		case *history && (len(args) == 0 || *wait):
			return fmt.Errorf("%w: --history needs the name of a value, and does not work with --wait", errUsage)
		case *history:
			show := func(ctx context.Context, s *session) error { return e.showHistory(ctx, s, args[0]) }
			return explainValueError(e.callWith(cmd.Context(), e.connectForValues, show), args[0])
		case len(args) == 0 && *wait:
			return fmt.Errorf("%w: --wait needs the name of a value", errUsage)
		case len(args) == 0:
			return explainValueError(e.callWith(cmd.Context(), e.connectForValues, e.listValues), "")
		case *wait:
			limit := defaultHandlerWait
			if cmd.Flags().Changed("timeout") {
				limit, e.timeout = e.timeout, min(e.timeout, defaultTimeout)
			}
			return useSession(e.connectForValues, func(s *session) error {
				return e.resumeValueWait(cmd.Context(), s, args[0], limit)
			})
		}
		show := func(ctx context.Context, s *session) error { return e.showValue(ctx, s, args[0]) }
		return explainValueError(e.callWith(cmd.Context(), e.connectForValues, show), args[0])
	}
	return cmd
}

// connectForValues is like connect, but uses the host socket if the home has no client that may read values. Such a
// session sees only the progress of this host.
func (e *env) connectForValues() (*session, error) {
	return e.connectWithGrant(rpcauth.FireEvent, rpcauth.Monitor)
}

func (e *env) listValues(ctx context.Context, s *session) error {
	listed, err := s.ListValues(ctx, new(secgossipv1.ListValuesRequest))
	if err != nil {
		return err
	}
	e.printStrandedValues(listed.GetStranded())
	views, rows := []*valueView{}, [][]string{{"NAME", "VALUE", "SET BY", "SET AT"}}
	for _, v := range listed.GetValues() {
		view := newValueView(v)
		by := safeText(view.SetBy)
		if view.IsRevoked {
			by += " (evicted)"
		}
		views = append(views, view)
		setAt := view.SetAt.UTC().Format(time.RFC3339)
		rows = append(rows, []string{safeText(view.Name), safeText(view.Value), by, setAt})
	}
	return e.printResult(map[string]any{"values": views}, func(w io.Writer) {
		if len(views) == 0 {
			fmt.Fprintln(w, "No values.")
			return
		}
		writeTable(w, rows)
	})
}

func (e *env) showValue(ctx context.Context, s *session, name string) error {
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
			safeText(view.SetBy)))
	}
	return e.printResult(view, func(w io.Writer) {
		fmt.Fprintf(w, "%s is %s.\n", safeText(view.Name), view.describe())
		writeTable(w, view.hostRows(verdict.Get))
	})
}

// resumeValueWait runs `get --wait`.
func (e *env) resumeValueWait(ctx context.Context, s *session, name string, limit time.Duration) error {
	deadline := time.Now().Add(limit)
	value, err := s.awaitCurrentValue(ctx, name, deadline)
	if err != nil {
		return explainValueError(s.explainCallError(err), name)
	}
	view := newValueView(value)
	e.printText("%s is %s.", safeText(view.Name), view.describe())
	return interruptibly(ctx, func(ctx context.Context) error {
		return e.awaitValue(ctx, s, verdict.Get, value, view, max(time.Until(deadline), min(limit, time.Second)))
	})
}

// awaitCurrentValue returns the value of a name. If the agent has just started, it first waits until the agent has
// compared its values with other hosts, because a new host lacks the value and a returning host may have an old value.
func (s *session) awaitCurrentValue(ctx context.Context, name string, deadline time.Time) (*secgossipv1.Value, error) {
	for isFirst := true; time.Now().Before(deadline); isFirst = false {
		listed, err := rpc.CallWithTimeout(ctx, s.timeout, s.ListValues, &secgossipv1.ListValuesRequest{Name: name})
		if err == nil && !listed.GetStarting() || err != nil && isFirst || !retry.Sleep(ctx, waitPollInterval) {
			break
		}
	}
	return s.Get(ctx, name)
}
