package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/pki"
)

const (
	outUsage                = "write the identity to `DIR`, which must be new or empty; - for a pipe into enroll"
	optionalPassphraseUsage = "read the root key's passphrase, if needed, from `FILE`; - for stdin"
)

// newPKICmd returns the command `pki` with its subcommands. rotate is `pki rotate`, which has its own package.
func newPKICmd(e *env, rotate *cobra.Command) *cobra.Command {
	issue := newGroupCmd("issue", "Issue an identity for a node or a client",
		"  secgossip pki issue client deployer --grant event:deploy --out deployer",
		newIssueNodeCmd(e), newIssueClientCmd(e))
	repairs := hideCommands(newNarrowCmd(e), newRelayCmd(e))
	return newGroupCmd("pki", "Manage certificates, tokens and the root key", "  secgossip pki list",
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

// checkLifetime returns a usage error if a certificate lifetime is too short. There is no upper limit, because a
// certificate ends with its issuer at the latest.
func checkLifetime(life time.Duration) error {
	if life < pki.MinLife {
		return fmt.Errorf("%w: --life %s: the shortest is %s", session.ErrUsage, life, pki.MinLife)
	}
	return nil
}

// rootPassphrase returns a function that reads the passphrase of the root key on demand.
func (e *env) rootPassphrase(ctx context.Context, file string) homedir.Passphrase {
	return func() ([]byte, error) { return e.prompter.ReadPassphrase(ctx, file, "Passphrase of the root key: ") }
}
