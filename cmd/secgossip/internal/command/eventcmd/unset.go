package eventcmd

import (
	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/rpcauth"
)

// NewUnsetCmd returns the command `unset`.
func NewUnsetCmd(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "unset NAME",
		Short: "Remove a value without undoing what its jobs did",
		Example: `  # Stop deploying the stored release to new and returning hosts
  secgossip unset deploy`,
		Args: cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := rpcauth.ValueRequest{Name: args[0], Unset: true}
			return changeValue(cmd.Context(), e, e.Connect, req, nil)
		},
	}
}
