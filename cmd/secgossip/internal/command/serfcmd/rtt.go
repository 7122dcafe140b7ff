package serfcmd

import (
	"context"
	"fmt"
	"io"

	"connectrpc.com/connect/v2"
	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/command/eventcmd"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
)

// rttView is the JSON output of `rtt`.
type rttView struct {
	From  string  `json:"from"`
	To    string  `json:"to"`
	Milli float64 `json:"rtt_ms"`
}

// NewRTTCmd returns the command `rtt`.
func NewRTTCmd(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "rtt NODE [NODE]",
		Short: "Estimate the round-trip time between two hosts",
		Example: `  # Estimate the round trip between web-1 and web-2
  secgossip rtt web-1 web-2`,
		Args: cli.UsageArgs(cobra.RangeArgs(1, 2)),

		ValidArgsFunction: e.CompleteMembers(2),

		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 && args[1] == "" {
				return fmt.Errorf("%w: the second NODE is empty", session.ErrUsage)
			}
			request := &secgossipv1.EstimateRoundTripRequest{From: args[0]}
			if len(args) > 1 {
				request.To = args[1]
			}
			return e.CallWithSocket(cmd.Context(), func(ctx context.Context, s *session.Session) error {
				answer, err := s.EstimateRoundTrip(ctx, request)
				if connect.CodeOf(err) == connect.CodeNotFound {
					eventcmd.WarnOfUnmatched(e, cluster.FetchMembers(ctx, s), args, nil)
				}
				if err != nil {
					return err
				}
				view := rttView{From: answer.GetFrom(), To: answer.GetTo(), Milli: 1000 * answer.GetRttS()}
				return e.PrintResult(view, func(w io.Writer) {
					fmt.Fprintf(w, "Estimated %s <-> %s rtt: %.3f ms\n",
						term.SafeText(view.From), term.SafeText(view.To), view.Milli)
				})
			})
		},
	}
}
