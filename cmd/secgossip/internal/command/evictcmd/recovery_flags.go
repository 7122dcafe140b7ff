package evictcmd

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/pkiflag"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/pki"
)

func (c *recoveryCommand) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.sinceFlag, "since", "",
		"recover from the theft of a keeper or laptop that was safe until `TIME`")
	cmd.Flags().StringSliceVar(&c.keptNodes, "stay", nil,
		"also keep the hosts with these `NAMES`; without --since, keep only these")
	cmd.Flags().StringSliceVar(&c.leftOut, "without", nil, "keep the hosts with these `NAMES` off the trust list")
	cmd.Flags().BoolVar(&c.isDryRun, "dry-run", false, "preview the result of --since or --stay, and sign nothing")
	cmd.Flags().BoolVar(&c.hasNewKey, "new-key", false, pkiflag.NewKeyUsage)
	cmd.Flags().BoolVar(&c.isRepeat, "again", false, "sign a new trust list instead of correcting the previous one")
	pkiflag.AddNewPassphraseFlags(cmd.Flags(), &c.newPassphrase, "new-passphrase-file",
		"for a stolen laptop, read the new root key's passphrase from `FILE`")
}

// isRequested reports whether the command line has a flag for trust lists.
func (c *recoveryCommand) isRequested(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("since") || cmd.Flags().Changed("stay") || cmd.Flags().Changed("without") ||
		c.isDryRun || c.hasNewKey || c.isRepeat || c.newPassphrase.Path() != ""
}

// parseTheft validates the command line and converts it to a homedir.Theft.
func (c *recoveryCommand) parseTheft(cmd *cobra.Command, args []string) (theft homedir.Theft, err error) {
	for _, flag := range []string{"list", "with-invited"} {
		if cmd.Flags().Changed(flag) {
			return theft, fmt.Errorf("%w: cannot use --%s when signing a trust list, "+
				"which is for a stolen host and revokes all clients",
				session.ErrUsage, flag)
		}
	}
	if c.req.GetClient() && c.isHostOnly {
		return theft, fmt.Errorf("%w: cannot combine --client and --host", session.ErrUsage)
	}
	if c.newPassphrase.Path() != "" && !c.req.GetClient() {
		return theft, fmt.Errorf("%w: a new passphrase applies only to `evict client NAME --since TIME`, "+
			"which creates a new root key", session.ErrUsage)
	}
	if c.isDryRun && c.sinceFlag == "" && len(c.keptNodes) == 0 {
		return theft, fmt.Errorf("%w: --dry-run previews a trust list, so it requires --since TIME or --stay NAMES",
			session.ErrUsage)
	}
	if c.sinceFlag == "" && len(c.keptNodes) == 0 {
		return theft, fmt.Errorf("%w: a trust list needs either --since TIME or --stay NAMES", session.ErrUsage)
	}
	if len(c.req.GetReason()) > maxReason {
		return theft, fmt.Errorf("%w: --reason is %d bytes long, but the limit is %d",
			session.ErrUsage, len(c.req.GetReason()), maxReason)
	}
	if theft.Name, err = pki.ParseName(args[0]); err != nil {
		return theft, fmt.Errorf("%w: evict %.64q: %w", session.ErrUsage, args[0], err)
	}
	for _, name := range c.keptNodes {
		theft.Stay = append(theft.Stay, strings.ToLower(scalar.Trim(name)))
	}
	for _, text := range c.leftOut {
		name, err := pki.ParseName(strings.ToLower(scalar.Trim(text)))
		if err != nil {
			return theft, fmt.Errorf("%w: --without %.64q: %w", session.ErrUsage, text, err)
		}
		theft.Without = append(theft.Without, name)
	}
	theft.TypedAt = time.Now()
	if c.sinceFlag == "" {
		return theft, nil
	}
	if theft.Since, err = scalar.ParsePastTime(c.sinceFlag, theft.TypedAt, os.Getenv("TZ")); err != nil {
		return theft, fmt.Errorf("%w: --since %w", session.ErrUsage, err)
	}
	_, err = scalar.ParseAge(c.sinceFlag)
	theft.IsAge = err == nil
	return theft, nil
}

// listArguments returns the arguments that repeat the command, without --since and the sources of passphrases.
func (c *recoveryCommand) listArguments(name pki.Name) []string {
	arguments := []string{"evict"}
	if c.req.GetClient() {
		arguments = append(arguments, "client")
	}
	arguments = append(arguments, string(name))
	for _, flag := range []struct{ name, value string }{
		{"--via", c.via},
		{"--root-file", c.root.File},
		{"--stay", strings.Join(c.keptNodes, ",")},
		{"--without", strings.Join(c.leftOut, ",")},
		{"--reason", c.req.GetReason()},
	} {
		if flag.value != "" {
			arguments = append(arguments, flag.name, flag.value)
		}
	}
	if c.hasNewKey {
		arguments = append(arguments, "--new-key")
	}
	if c.isRepeat {
		arguments = append(arguments, "--again")
	}
	return arguments
}
