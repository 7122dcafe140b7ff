package main

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/settings"
)

func newRenewCmd(e *env) *cobra.Command {
	var passphraseFile, rootFile string
	var unlock home.Unlock
	cmd := &cobra.Command{
		Use:   "renew",
		Short: "Renew the issuing CA of this keeper, for as long as the root lives",
		Long: `renew is for keepers that an earlier version has made: their issuing CA lasts a year, and
only the root can sign another certificate for it. Today a keeper gets those of all years
at once.

It needs the root: --root-file names a backup that has it. Restart the agent afterwards.`,
		Example: "  secgossip pki renew --passphrase-file root.pass",
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			at, err := e.home()
			if err != nil {
				return err
			}
			if unlock, err = unlockOf(at, unlock); err != nil {
				return err
			}
			dir, err := settings.StateDirOf(at)
			if err != nil {
				return err
			}
			ctx, stop := untilSignal(cmd.Context())
			defer stop()
			var until time.Time
			if err := e.withRoot(ctx, at, rootFile, e.rootPassphrase(ctx, passphraseFile), func(ask home.Passphrase) (err error) {
				until, err = at.RenewIssuer(dir, unlock, ask, time.Now())
				return err
			}); err != nil {
				return err
			}
			e.recordChange("the issuing CA of this keeper was renewed")
			return e.printResult(map[string]time.Time{"until": until}, func(w io.Writer) {
				fmt.Fprintf(w, "The issuing CA of this keeper lasts until %s. Restart the agent to use it.\n", formatDate(until))
			})
		},
	}
	unlockFlags(cmd, &unlock)
	cmd.Flags().StringVar(&passphraseFile, "passphrase-file", "", "`FILE` with the root's passphrase, - for stdin")
	rootFileFlag(cmd, &rootFile)
	return cmd
}
