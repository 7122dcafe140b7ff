package main

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func newRenewCmd(e *env) *cobra.Command {
	var root rootFlags
	var unlock homedir.Unlock
	cmd := &cobra.Command{
		Use:     "renew",
		Short:   "Renew this keeper's issuing CA until the root CA expires",
		Example: "  secgossip pki renew --passphrase-file root.pass",
		RunE: e.withHome(func(cmd *cobra.Command, _ []string, home homedir.Home) error {
			unlock, dir, err := keySourceOf(home, unlock)
			if err != nil {
				return err
			}
			ctx, stop := untilSignal(cmd.Context())
			defer stop()
			var until time.Time
			if err := e.withRoot(ctx, home, root, func(ask homedir.Passphrase) (err error) {
				until, err = home.RenewIssuer(dir, unlock, ask, time.Now())
				return err
			}); err != nil {
				return err
			}
			e.recordChange("the issuing CA of this keeper was renewed")
			return e.printResult(map[string]time.Time{"until": until}, func(w io.Writer) {
				fmt.Fprintf(w, "The issuing CA of this keeper lasts until %s. Restart the agent to use it.\n",
					term.FormatDate(until))
			})
		}),
	}
	unlockFlags(cmd, &unlock)
	root.addFlags(cmd, "read the root key's passphrase from `FILE`, - for stdin")
	return cmd
}
