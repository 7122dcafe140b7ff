package pkicmd

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/pkiflag"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/rpcauth"
)

func newNarrowCmd(e *cli.Env) *cobra.Command {
	var out, passphraseFile string
	var grants []string
	var unlock homedir.Unlock
	cmd := &cobra.Command{
		Use:   "narrow ID --grant GRANT --out FILE",
		Short: "Issue a replacement token with fewer grants",
		Example: `  # Create a token with only the members:read grant
  secgossip pki narrow 6f0d7a1c2b3e4f5061728394a5b6c7d8 --grant members:read --out token`,
		Args: cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: e.WithHome(func(cmd *cobra.Command, args []string, home homedir.Home) (err error) {
			order := homedir.NarrowTokenOptions{ID: args[0], OnUnlisted: newUnlistedWarning(e)}
			if order.Grants, err = pkiflag.ParseGrants(grants); err != nil {
				return err
			}
			if err := requireOutFlag(out); err != nil {
				return err
			}
			if order.Unlock, order.StateDir, err = pkiflag.KeySourceOf(home, unlock); err != nil {
				return err
			}
			ctx, stop := cli.UntilSignal(cmd.Context())
			defer stop()
			ask := pkiflag.RootPassphrase(ctx, e, home, passphraseFile)
			token, err := home.CA().NarrowToken(out, order, ask, time.Now())
			if err != nil {
				return err
			}
			e.RecordChange("a token was written to %s", out)
			return e.PrintResult(map[string]string{
				"client": string(token.Subject), "token_id": token.IDText(), "out": out,
			}, func(w io.Writer) {
				fmt.Fprintf(w, "Wrote a new token for client %q to %s. "+
					"Use it to replace client/token on the client's machine. Then revoke the old token:\n"+
					"  secgossip evict --client %s\n", token.Subject, out, rpcauth.TokenName(args[0]))
			})
		}),
	}
	pkiflag.AddUnlockFlags(cmd, &unlock)
	flags := cmd.Flags()
	flags.StringArrayVar(&grants, "grant", nil, "keep this `GRANT` in the new token; repeatable")
	flags.StringVar(&out, "out", "", "write the token to `FILE`, which must not exist yet")
	flags.StringVar(&passphraseFile, "passphrase-file", "", optionalPassphraseUsage)
	return cmd
}
