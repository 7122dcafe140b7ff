package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"connectrpc.com/connect/v2"
	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/rpcauth"
)

// errValuesIgnored is returned if a value is set, but some agents are too old to store it.
var errValuesIgnored = errors.New("some hosts have an older version that ignores values")

// valueView is the JSON output for a value. A value is a named text that `set` stores in the cluster, and that each
// host passes to its handlers.
type valueView struct {
	Name      string    `json:"name"`
	Value     string    `json:"value"`                  // empty after unset
	Base64    []byte    `json:"value_base64,omitempty"` // only if the value is not UTF-8
	ID        string    `json:"id"`
	Number    uint64    `json:"number"`
	SetBy     string    `json:"set_by"`
	SetAt     time.Time `json:"set_at"`
	IsRevoked bool      `json:"client_evicted"`

	ReplacedValue *valueView       `json:"replaces,omitempty"`
	OlderNodes    []string         `json:"too_old,omitempty"`
	Hosts         *[]hostValueView `json:"hosts,omitempty"` // only for `get NAME`, `set --wait` and `ui`

	steps []client.RolloutHost // only for `set --rolling`
}

func newValueView(v *secgossipv1.Value) *valueView {
	if v == nil {
		return nil
	}
	view := &valueView{
		Name: v.GetName(), Value: string(v.GetText()), ID: v.GetId(), Number: v.GetNumber(),
		SetBy: v.GetPrincipal(), SetAt: v.GetTime().AsTime(), IsRevoked: v.GetRevoked(),
	}
	if !utf8.Valid(v.GetText()) {
		view.Base64 = v.GetText()
	}
	return view
}

// describe returns the text of the value, the name of the client that set the value, and the time of that change.
func (v *valueView) describe() string {
	return fmt.Sprintf("%s, set by %s at %s", safeText(v.Value), safeText(v.SetBy), v.SetAt.UTC().Format(time.RFC3339))
}

// setCommand returns the command that sets the value again.
func (v *valueView) setCommand(flags ...string) string {
	return commandWithText(v.Value, slices.Concat([]string{"set"}, flags, []string{safeText(v.Name)})...)
}

// commandWithText returns a call of secgossip with args, and with value as its last argument. A value that a terminal
// or a hint cannot show is written in the $'...' quotes of bash and zsh.
func commandWithText(value string, args ...string) string {
	text := shell.Quote(value)
	if safeText(value) != value || strings.Contains(value, "`") {
		var escaped strings.Builder
		for _, c := range []byte(value) {
			if c < ' ' || c > '~' || strings.IndexByte("'\\`", c) >= 0 {
				fmt.Fprintf(&escaped, `\x%02x`, c)
			} else {
				escaped.WriteByte(c)
			}
		}
		text = "$'" + escaped.String() + "'"
	}
	if strings.HasPrefix(value, "-") {
		text = "-- " + text
	}
	return "secgossip " + strings.Join(args, " ") + " " + text
}

// explainSetFlag adds a hint to a flag error of `set`, for example if the flag exists only for `event`.
func explainSetFlag(cmd *cobra.Command, err error) error {
	wrong := fmt.Errorf("%w: %w", errUsage, err)
	switch text := err.Error(); {
	case strings.Contains(text, "--node"), strings.Contains(text, "--tag"):
		return problem.New(wrong, "a value is for all hosts. To try a release on some hosts, use {}. That command "+
			"also has --tag and --rolling", problem.Here("secgossip event --node NODE NAME VALUE"))
	case strings.Contains(text, "--wait"):
		return problem.New(wrong, "write --wait alone: it waits for the handlers, as long as --timeout")
	case strings.Contains(text, "shorthand"):
		return problem.New(wrong, "put -- before a value that begins with a dash. Flags have two dashes")
	}
	return flagError(cmd, err)
}

func newSetCmd(e *env) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use:     "set NAME VALUE",
		Short:   "Set a value that every host completes, also later",
		Example: "  secgossip set --wait deploy v1.2.4\n  secgossip set --rolling 1 deploy v1.3.0",
		Args:    withArgsHint(usageArgs(cobra.ExactArgs(2)), "=", "put a space between the name and the value, not ="),
	}
	cmd.SetFlagErrorFunc(explainSetFlag)
	limit := cmd.Flags().Duration("timeout", defaultHandlerWait, "how long --wait or a step of --rolling waits")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the handlers, and show the result on each host")
	rolling := addRollingFlag(cmd)
	e.addOutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if err := checkRollingFlag(cmd, *rolling); err != nil {
			return err
		}
		if err := e.checkOutputFlag(wait || *rolling > 0, "--wait or --rolling"); err != nil {
			return err
		}
		if *limit <= 0 {
			return fmt.Errorf("%w: --timeout %s: want a positive duration", errUsage, *limit)
		}
		e.timeout = min(e.timeout, *limit)
		req := rpcauth.ValueRequest{Name: args[0], Text: []byte(args[1])}
		if args[1] == "-" && cmd.ArgsLenAtDash() < 0 {
			if req.Text, err = e.readValueText(); err != nil {
				return err
			}
		}
		if *rolling > 0 {
			if err := req.Check(); err != nil {
				return fmt.Errorf("%w: %w", errUsage, err)
			}
			return useSession(e.connect, func(s *session) error {
				return interruptibly(cmd.Context(), func(ctx context.Context) error {
					return e.setRolling(ctx, s, req, *rolling, *limit)
				})
			})
		}
		if !wait {
			*limit = 0
		}
		return e.changeValue(cmd.Context(), req, *limit)
	}
	return cmd
}

// readValueText returns stdin without its last line end, so that `echo v2` and the argument v2 give the same text.
func (e *env) readValueText() ([]byte, error) {
	const lineEnd = "\r\n"
	text, err := io.ReadAll(io.LimitReader(e.stdin, int64(rpcauth.MaxValueText+len(lineEnd)+1)))
	if line, hasEnd := bytes.CutSuffix(text, []byte("\n")); hasEnd {
		text = bytes.TrimSuffix(line, []byte("\r"))
	}
	if len(text) > rpcauth.MaxValueText {
		return nil, fmt.Errorf("%w: the value on stdin exceeds the limit of %d bytes", errUsage, rpcauth.MaxValueText)
	}
	return text, err
}

func newUnsetCmd(e *env) *cobra.Command {
	return &cobra.Command{
		Use:     "unset NAME",
		Short:   "Remove a value, without undoing its work",
		Example: "  secgossip unset deploy",
		Args:    usageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.changeValue(cmd.Context(), rpcauth.ValueRequest{Name: args[0], Unset: true}, 0)
		},
	}
}

// changeValue sets or unsets a value and prints the result. If wait is positive, it waits for the handlers.
func (e *env) changeValue(ctx context.Context, req rpcauth.ValueRequest, wait time.Duration) error {
	if err := req.Check(); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	s, err := e.connect()
	if err != nil {
		return err
	}
	defer s.Close()
	var answer *secgossipv1.SetValueResponse
	if req.Unset {
		answer, err = s.Unset(ctx, req.Name)
	} else {
		answer, err = s.Set(ctx, req.Name, req.Text)
	}
	if err != nil {
		return explainValueError(s.explainCallError(err), req.Name)
	}
	e.recordChange("the value of %s was changed", req.Name)
	view := newValueView(answer.GetValue())
	view.ReplacedValue, view.OlderNodes = newValueView(answer.GetFormer()), answer.GetOlderNodes()
	e.printText("%s", view.summary())
	if wait > 0 {
		return interruptibly(ctx, func(ctx context.Context) error {
			return e.awaitValue(ctx, s, verdict.Set, answer.GetValue(), view, wait)
		})
	}
	if !req.Unset {
		e.warnOfUnhandledValue(ctx, s, req.Name)
	}
	if err := e.printJSON(view); err != nil || len(view.OlderNodes) == 0 || req.Unset {
		return err
	}
	return problem.New(fmt.Errorf("%w: %s", errValuesIgnored, safeText(strings.Join(view.OlderNodes, ", "))),
		"{}", verdict.Set.Hint(verdict.Subject{}, verdict.TooOld))
}

// summary returns the line that set and unset print.
func (v *valueView) summary() string {
	switch {
	case v.Value == "" && v.ReplacedValue == nil:
		return fmt.Sprintf("%s had no value.", v.Name)
	case v.Value == "":
		return fmt.Sprintf("%s is unset. It was %s.", v.Name, v.ReplacedValue.describe())
	case v.ReplacedValue == nil:
		return fmt.Sprintf("%s is %s.", v.Name, safeText(v.Value))
	}
	return fmt.Sprintf("%s is %s. It was %s.", v.Name, safeText(v.Value), v.ReplacedValue.describe())
}

// explainValueError adds the next step to an error of a call about values.
func explainValueError(err error, name string) error {
	switch code := connect.CodeOf(err); {
	case errors.Is(err, client.ErrValue):
		return fmt.Errorf("%w: %w", errUsage, err)
	case errors.Is(err, client.ErrNoValue):
		return problem.New(err, "{} lists all values, and {} sets this one", problem.Here("secgossip get"),
			problem.Here("secgossip set {1} VALUE", name))
	case code == connect.CodeUnimplemented:
		return problem.OldAgent.Wrap(errors.New("this agent is too old for values"), "upgrade it, and run {}",
			problem.Here("systemctl restart secgossip"))
	case code == connect.CodeFailedPrecondition && rpc.HasProblem(err, problem.NoKeeper):
		return problem.New(err, "{} shows whether a keeper is alive and up to date. Events work without a keeper",
			problem.Here("secgossip status"))
	case code == connect.CodeAborted, code == connect.CodeDeadlineExceeded && name != "":
		return problem.New(err, "{} shows the present value. You can safely run the command again",
			problem.Here("secgossip get {1}", name))
	}
	return err
}

// warnOfRevokedValues prints the commands that renew the values of evicted clients.
func (e *env) warnOfRevokedValues(ctx context.Context, s *session) {
	if !s.isGranted(rpcauth.FireEvent, rpcauth.Monitor) {
		return
	}
	listed, err := s.ListValues(ctx, new(secgossipv1.ListValuesRequest))
	if err != nil {
		return // an older agent has no values
	}
	for _, v := range listed.GetValues() {
		if v.GetRevoked() {
			e.warn("no host starts this value of {} any more. If it is right, renew it: {}", safeText(v.GetPrincipal()),
				problem.Here(newValueView(v).setCommand()))
		}
	}
}
