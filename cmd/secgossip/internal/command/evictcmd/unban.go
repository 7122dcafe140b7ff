package evictcmd

import (
	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
)

// NewUnbanCmd returns the command `unban`.
func NewUnbanCmd(e *cli.Env) *cobra.Command {
	return (&revokeCommand{e: e}).configureCmd(&cobra.Command{
		Use:   "unban [client|node] NAME",
		Short: "Lift a ban, so that the name can be invited again",
		Example: `  # Allow a host named web-7 to be invited again
  secgossip unban node web-7`,
	}, completeBannedNames(e))
}
