package keyscmd

import "github.com/spf13/cobra"

// NewKeygenCmd returns the command `keygen`.
func NewKeygenCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "keygen",
		Short: "Explain that keepers create all gossip keys",
		Example: `  # Replace the gossip key, without generating one yourself
  secgossip keys rotate`,
		Args:   cobra.ArbitraryArgs,
		Hidden: true,
		RunE:   func(*cobra.Command, []string) error { return errTypedKey },
	}
}
