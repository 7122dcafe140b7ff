package hostcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/sanitize"
	"github.com/secgossip/secgossip/internal/problem"
)

// joinView is the JSON output of `join`.
type joinView struct {
	ContactedCount uint32            `json:"contacted"`
	Failures       []joinFailureView `json:"failures"`
}

type joinFailureView struct {
	Address string `json:"address"`
	Reason  string `json:"reason"`
}

// NewJoinCmd returns the command `join`.
func NewJoinCmd(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "join ADDRESS...",
		Short: "Join the cluster through other hosts",
		Example: `  # Contact two hosts in the cluster
  secgossip join 203.0.113.7 203.0.113.8:7946`,
		Args: cli.UsageArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if slices.ContainsFunc(args, sanitize.HasSecret) { // the agent would log it, and might send it to DNS
				return problem.New(errors.New("cannot join: expected an address, but an argument contains a secret"),
					"to use an invitation, run {} and paste it", problem.Here("secgossip enroll"))
			}
			return e.CallAgent(cmd.Context(), func(ctx context.Context, s *session.Session) error {
				e.AnnounceHost(s, "passing the addresses to")
				return joinMembers(ctx, e, s, args)
			})
		},
	}
}

func joinMembers(ctx context.Context, e *cli.Env, s *session.Session, addresses []string) error {
	answer, err := s.Join(ctx, &secgossipv1.JoinRequest{Addresses: addresses})
	if err != nil {
		return err
	}
	view := joinView{ContactedCount: answer.GetContacted(), Failures: []joinFailureView{}}
	for _, f := range answer.GetFailures() {
		view.Failures = append(view.Failures, joinFailureView{Address: f.GetAddress(), Reason: f.GetReason()})
		reason := f.GetReason()
		if !strings.Contains(reason, f.GetAddress()) {
			reason = f.GetAddress() + ": " + reason
		}
		fmt.Fprintln(e.Stderr, term.SafeText(reason))
	}
	if view.ContactedCount == 0 {
		return fmt.Errorf("no host answered at any address (%d tried)", len(addresses))
	}
	e.RecordChange("the agent joined the cluster")
	return e.PrintResult(view, func(w io.Writer) {
		fmt.Fprintf(w, "Successfully joined cluster by contacting %d nodes.\n", view.ContactedCount)
	})
}
