package pkiflag

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/prompt"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// AddNewPassphraseFlags adds --create-passphrase-file, and the flag fileFlag, which names an existing passphrase file.
func AddNewPassphraseFlags(flags *pflag.FlagSet, source *prompt.NewSource, fileFlag, usage string) {
	source.FileFlag = fileFlag
	flags.StringVar(&source.File, fileFlag, "", usage)
	flags.StringVar(&source.FileToCreate, "create-passphrase-file", "",
		"like --"+fileFlag+", but first write a random passphrase to `FILE` if it does not exist")
}

// AddUnlockFlags adds the flags for the secret that decrypts the node's key files.
func AddUnlockFlags(cmd *cobra.Command, unlock *homedir.Unlock) {
	f := cmd.Flags()
	f.StringVar(&unlock.PassphraseFile, "unlock-passphrase-file", "",
		"decrypt the host's keys with the passphrase in `FILE` (default from config.yaml)")
	f.StringVar(&unlock.IdentityFile, "unlock-identity-file", "",
		"decrypt the host's keys with the age identity in `FILE` (default from config.yaml)")
}

// KeySourceOf returns the source of the secret that decrypts the node's key files, and the state directory. A
// command needs both to read the node's keys. Flags override the settings of the home.
func KeySourceOf(home homedir.Home, flags homedir.Unlock) (unlock homedir.Unlock, dir homedir.StateDir, err error) {
	if unlock, err = flags, flags.Check(); err == nil && !flags.Set() {
		unlock, err = settings.UnlockOf(home)
	}
	if err != nil {
		return homedir.Unlock{}, "", fmt.Errorf("%w: %w", session.ErrUsage, err)
	}
	dir, err = settings.StateDirOf(home)
	return unlock, dir, err
}
