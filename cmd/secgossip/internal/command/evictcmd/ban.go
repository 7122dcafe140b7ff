package evictcmd

import (
	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
)

// NewBanCmd returns the command `ban`.
func NewBanCmd(e *cli.Env) *cobra.Command {
	return (&revokeCommand{e: e}).configureCmd(&cobra.Command{
		Use:   "ban [client|node] NAME",
		Short: "Lock out a host or client and block its name",
		Example: `  # Keep the host web-7 out for good
  secgossip ban node web-7`,
	}, completeRevocable(e))
}
