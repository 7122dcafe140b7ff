package hostcmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/secgossip"
)

// NewForceLeaveCmd returns the command `force-leave`.
func NewForceLeaveCmd(e *cli.Env) *cobra.Command {
	var prune bool
	cmd := &cobra.Command{
		Use:   "force-leave NODE",
		Short: "Mark a dead host as left",
		Example: `  # Remove a dead host from the list of hosts
  secgossip force-leave --prune web-7`,
		Args: cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.CallAgent(cmd.Context(), func(ctx context.Context, s *session.Session) error {
				return forceLeave(ctx, e, s, args[0], prune)
			})
		},
	}
	cmd.ValidArgsFunction = e.CompleteMembers(1, string(secgossip.StatusFailed), string(secgossip.StatusLeft))
	cmd.Flags().BoolVar(&prune, "prune", false, "remove the host from the list of hosts immediately")
	return cmd
}

func forceLeave(ctx context.Context, e *cli.Env, s *session.Session, node string, prune bool) error {
	status, err := s.Remove(ctx, node, prune)
	if errors.Is(err, client.ErrNoMember) {
		return problem.New(errors.New(cluster.UnknownMemberText(node, cluster.FetchMembers(ctx, s))),
			"to list the known hosts, run {}", problem.Here("secgossip members"))
	}
	if err != nil {
		return err
	}
	e.RecordChange("%s was removed", node)
	view := struct {
		Node   string `json:"node"`
		Status string `json:"status,omitempty"`
		Pruned bool   `json:"pruned"`
	}{node, status, prune}
	return e.PrintResult(view, func(w io.Writer) {
		if prune {
			fmt.Fprintf(w, "%s: forgotten\n", term.SafeText(node))
			return
		}
		fmt.Fprintf(w, "%s: %s\n", term.SafeText(node), term.SafeText(view.Status))
	})
}
