package main

import (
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

// keySourceOf returns the source of the secret that decrypts the node's key files, and the state directory. A
// command needs both to read the node's keys.
func keySourceOf(home homedir.Home, flags homedir.Unlock) (unlock homedir.Unlock, dir homedir.StateDir, err error) {
	if unlock, err = unlockOf(home, flags); err == nil {
		dir, err = settings.StateDirOf(home)
	}
	return unlock, dir, err
}
