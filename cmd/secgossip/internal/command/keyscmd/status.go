package keyscmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/agent/audit"
	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// epochView is one epoch (a numbered gossip key) in the JSON output of `keys list`.
type epochView struct {
	Number      uint64    `json:"number"`
	IsPrimary   bool      `json:"primary"`
	State       string    `json:"state"`
	CreatedAt   time.Time `json:"created"`
	Fingerprint string    `json:"fingerprint"`
	HeldBy      uint32    `json:"held_by"`
	SealedCount uint64    `json:"sealed"`
}

func newKeysListCmd(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the agent's gossip keys, without their secrets",
		Example: `  # List the keys for a script
  secgossip keys list --json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.CallWithSocket(cmd.Context(), func(ctx context.Context, s *session.Session) error {
				answer, err := s.ListKeys(ctx, new(secgossipv1.ListKeysRequest))
				if err != nil {
					return err
				}
				views := lists.Convert(answer.GetEpochs(), func(k *secgossipv1.Epoch) epochView {
					return epochView{
						Number: k.GetNumber(), IsPrimary: k.GetPrimary(),
						State: k.GetState(), CreatedAt: k.GetCreated().AsTime(),
						Fingerprint: k.GetFingerprint(), HeldBy: k.GetHeldBy(), SealedCount: k.GetSealed(),
					}
				})
				return e.PrintResult(map[string][]epochView{"epochs": views}, func(w io.Writer) {
					term.WriteTable(w, epochRows(views))
				})
			})
		},
	}
}

func epochRows(views []epochView) [][]string {
	return term.TableOf([]string{"KEY", "STATE", "CREATED", "FINGERPRINT", "SEEN ON", "SEALED"},
		views, func(v epochView) []string {
			return []string{
				fmt.Sprint(v.Number), term.SafeText(v.State), v.CreatedAt.UTC().Format(time.RFC3339),
				term.SafeText(v.Fingerprint), fmt.Sprint(v.HeldBy), fmt.Sprint(v.SealedCount),
			}
		})
}

func newKeysStatusCmd(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show each host's gossip key and the acting keeper",
		Example: `  # Check that all hosts use the current key
  secgossip keys status`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.CallWithSocket(cmd.Context(), func(ctx context.Context, s *session.Session) error {
				answer, err := s.ListKeys(ctx, new(secgossipv1.ListKeysRequest))
				if err != nil {
					return err
				}
				view := cluster.KeysStatusOf(answer, time.Now())
				return e.PrintResult(view, func(w io.Writer) { printKeysStatus(w, view) })
			})
		},
	}
}

func printKeysStatus(w io.Writer, v cluster.KeysStatus) {
	if v.PrimaryEpoch == 0 {
		fmt.Fprintln(w, "No gossip key yet. The agent will fetch it as soon as it reaches another host.")
	} else {
		fmt.Fprintf(w, "Gossip key %d (%s) has been in use for %s.\n", v.PrimaryEpoch, term.SafeText(v.Fingerprint),
			scalar.FormatDuration(time.Duration(max(v.AgeSeconds, 0))*time.Second))
	}
	if v.Signer != "" {
		fmt.Fprintf(w, "Keeper %s signed it %s.\n", term.SafeText(v.Signer),
			term.SafeText(audit.DescribeEpochReason(v.Reason)))
	}
	if v.NextEpoch > 0 {
		fmt.Fprintf(w, "A rotation is in progress: gossip key %d is installed, but not in use yet.\n", v.NextEpoch)
	}
	switch {
	case v.Keeper == "":
		fmt.Fprintln(w, "No live keeper: keys will not be rotated until a keeper is back.")
	case v.IsKeeper:
		fmt.Fprintf(w, "This keeper, %s, rotates the key every %s. "+
			"If keepers have different intervals, the shortest applies.\n",
			term.SafeText(v.Node), scalar.FormatDuration(time.Duration(v.RotateEveryS)*time.Second))
	case v.Node != "":
		fmt.Fprintf(w, "%s is not a keeper, so its `rotate-every` setting has no effect. "+
			"To see the interval, ask a keeper such as %s.\n",
			term.SafeText(v.Node), term.SafeText(v.Keeper))
	default:
		fmt.Fprintf(w, "%s is the acting keeper.\n", term.SafeText(v.Keeper))
	}
	term.WriteTable(w, term.TableOf([]string{"NODE", "STATUS", "KEY", "STATE"}, v.Nodes,
		func(n cluster.NodeEpoch) []string {
			return []string{term.SafeText(n.Node), term.SafeText(n.Status), fmt.Sprint(n.Epoch), n.State}
		}))
}
