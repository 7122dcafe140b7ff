package serfcmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/command/eventcmd"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/rpcauth"
)

// reachabilityView is the JSON output of `reachability`.
type reachabilityView struct {
	Members      uint32   `json:"members"`
	AliveCount   uint32   `json:"alive"`
	Acks         []string `json:"acks"`
	MissingNodes []string `json:"missing"`
}

// NewReachabilityCmd returns the command `reachability`.
func NewReachabilityCmd(e *cli.Env) *cobra.Command {
	var verbose bool
	cmd := &cobra.Command{
		Use:   "reachability",
		Short: "Check whether every host can be reached",
		Example: `  # Test all hosts, and show each acknowledgement
  secgossip reachability --verbose`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return checkReachability(cmd.Context(), e, verbose)
		},
	}
	cmd.Flags().BoolVar(&verbose, "verbose", false, "show each ack and the total time")
	return cmd
}

func checkReachability(ctx context.Context, e *cli.Env, verbose bool) error {
	view := reachabilityView{Acks: []string{}, MissingNodes: []string{}}
	begin := time.Now()
	last := begin
	s, err := e.Connect()
	if err != nil {
		return err
	}
	defer s.Close()
	missing, err := eventcmd.AskWithWarnings(ctx, e, s,
		&rpcauth.QueryRequest{Name: rpcauth.PingQuery, Ack: true}, client.QueryCallbacks{
			Began: func(_ string, prepared *secgossipv1.PrepareQueryResponse) {
				view.Members, view.AliveCount = prepared.GetMembers(), prepared.GetAlive()
				e.PrintText("Total members: %d, live members: %d", view.Members, view.AliveCount)
				e.PrintText("Starting reachability test...")
			},
			Replied: func(r client.Reply) {
				if r.Kind != client.Ack {
					return
				}
				view.Acks = append(view.Acks, r.Node)
				last = time.Now()
				if verbose {
					e.PrintText("\tAck from '%s'", term.SafeText(r.Node))
				}
			},
		})
	if err != nil {
		return err
	}
	view.MissingNodes = append(view.MissingNodes, missing...)
	if verbose {
		e.PrintText("Query time: %0.2f sec, time to last response: %0.2f sec",
			time.Since(begin).Seconds(), last.Sub(begin).Seconds())
	}
	if err := e.PrintJSON(view); err != nil {
		return err
	}
	if len(missing) == 0 {
		e.PrintText("Successfully contacted all live nodes.")
		return nil
	}
	e.PrintText("Received less acks than live members! Missing acks from:")
	for _, name := range missing {
		e.PrintText("\t%s", term.SafeText(name))
	}
	return session.SilentNodesError(missing,
		"to see whether they have since failed and how packets are routed to them, run {}",
		problem.Here("secgossip members"))
}
