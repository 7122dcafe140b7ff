package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// withHome returns a RunE function that selects the home and passes it to f.
func (e *env) withHome(
	f func(cmd *cobra.Command, args []string, home homedir.Home) error,
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		home, err := e.home()
		if err != nil {
			return err
		}
		return f(cmd, args, home)
	}
}

// homeWithStateDir returns the selected home and the state directory of its agent.
func (e *env) homeWithStateDir() (home homedir.Home, dir homedir.StateDir, err error) {
	if home, err = e.home(); err == nil {
		dir, err = settings.StateDirOf(home)
	}
	return home, dir, err
}

// unlockFlags adds the flags for the secret that decrypts the node's key files.
func unlockFlags(cmd *cobra.Command, unlock *homedir.Unlock) {
	f := cmd.Flags()
	f.StringVar(&unlock.PassphraseFile, "unlock-passphrase-file", "",
		"decrypt the node's keys with the passphrase in `FILE` (default from config.yaml)")
	f.StringVar(&unlock.IdentityFile, "unlock-identity-file", "",
		"decrypt the node's keys with the age identity in `FILE` (default from config.yaml)")
}

// keySourceOf returns the source of the secret that decrypts the node's key files, and the state directory. A
// command needs both to read the node's keys. Flags override the settings of the home.
func keySourceOf(home homedir.Home, flags homedir.Unlock) (unlock homedir.Unlock, dir homedir.StateDir, err error) {
	if unlock, err = flags, flags.Check(); err == nil && !flags.Set() {
		unlock, err = settings.UnlockOf(home)
	}
	if err != nil {
		return homedir.Unlock{}, "", fmt.Errorf("%w: %w", errUsage, err)
	}
	dir, err = settings.StateDirOf(home)
	return unlock, dir, err
}
