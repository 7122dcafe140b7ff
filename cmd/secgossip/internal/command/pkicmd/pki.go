package pkicmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
)

const (
	outUsage                = "write the identity to `DIR`, which must be new or empty; - to pipe it into enroll"
	optionalPassphraseUsage = "read the root key's passphrase, if needed, from `FILE`; - for stdin"
)

// NewPKICmd returns the command `pki` with its subcommands. rotate is `pki rotate`, which has its own package.
func NewPKICmd(e *cli.Env, rotate *cobra.Command) *cobra.Command {
	issue := cli.NewGroupCmd("issue", "Issue an identity for a host or client",
		"  # Create a client that may fire the deploy event\n"+
			"  secgossip pki issue client deployer --grant event:deploy --out deployer",
		newIssueNodeCmd(e), newIssueClientCmd(e))
	repairs := cli.HideCommands(newNarrowCmd(e), newRelayCmd(e))
	return cli.NewGroupCmd("pki", "Manage certificates, tokens and the root key",
		"  # See who has access, and until when\n  secgossip pki list",
		append([]*cobra.Command{
			newPKIListCmd(e), newInspectCmd(e), newSignerCmd(e), issue, newRenewCmd(e), newMoveRootCmd(e),
			rotate,
		}, repairs...)...)
}

func requireOutFlag(out string) error {
	if out == "" {
		return fmt.Errorf("%w: --out is missing", session.ErrUsage)
	}
	return nil
}
