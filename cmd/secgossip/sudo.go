package main

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
)

// explainMissingClient adds a hint to the error of Home.LoadClient if the user may have added or forgotten sudo. Root
// and other users have different default homes.
func (e *env) explainMissingClient(home homedir.Home, err error) error {
	if !errors.Is(err, homedir.ErrMissing) || !home.IsEmpty() && !home.HasNodeAlone() {
		return err
	}
	name, userHome := e.findSudoUser()
	switch {
	case userHome != "":
		return problem.New(err, describeClientOfUser(name, userHome))
	case name != "":
		next := fmt.Sprintf("sudo selects the home of root. If %s has a client, run the command without sudo", name)
		return problem.New(err, "{}\n{}", next, hintOf(err))
	case home.IsEmpty() && e.hasInstalledHomeOnly(home):
		next := fmt.Sprintf("this host has the home %s: run the command with sudo to use its client",
			homedir.InstalledHome)
		return problem.New(err, "{}\n{}", next, hintOf(err))
	}
	return err
}

// findSudoUser returns the user who has run sudo without selecting a home, or "". It also returns the default home of
// that user if the home has a client.
func (e *env) findSudoUser() (name string, withClient homedir.Home) {
	name = os.Getenv("SUDO_USER")
	if name == "" || name == "root" || e.homeDir != "" || os.Getenv("SECGOSSIP_HOME") != "" || os.Geteuid() != 0 {
		return "", ""
	}
	if account, err := user.Lookup(name); err == nil {
		if home := homedir.Home(filepath.Join(account.HomeDir, ".config", "secgossip")); home.HasClientAlone() {
			return name, home
		}
	}
	return name, ""
}

func describeClientOfUser(name string, home homedir.Home) string {
	return fmt.Sprintf("the client of %s is in %s: run the command without sudo", name, shell.Quote(string(home)))
}
