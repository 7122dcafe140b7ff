package runner

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// Check reports all problems that would prevent the runner from starting the network process, a handler or a
// provider. It also returns the warnings about signers. programs is the folder of handlers. Check changes nothing.
func Check(home homedir.Home, chosen settings.Settings, programs []settings.FolderEntry) (warnings []error, _ error) {
	chosen, _ = chosen.WithFolderHandlers(programs)
	_, err := chooseAccount(home, chosen)
	problems := []error{err, checkStateDir(home, chosen.StateDir)}
	r := &Runner{
		home: home, stateDir: home.StateDir(chosen.StateDir), settings: chosen, logger: slog.New(slog.DiscardHandler),
	}
	// settings.Values.CheckEmptyValues reports these mistakes, with their file and line.
	specs := slices.DeleteFunc(slices.Clone(chosen.Handlers), func(s handler.Spec) bool { return s.Mistake != "" })
	config := handler.Config{
		Specs: specs, Settings: chosen.HandlerDefaults,
		Private: r.privatePaths(chosen), AgentHome: string(home),
	}
	warnings, err = handler.CheckConfig(config)
	_, askedErr := r.newProviders(chosen.Providers(), chosen, false)
	problems = append(problems, addMissingProgramHint(err), addMissingProgramHint(askedErr))
	return warnings, errors.Join(problems...)
}

// checkStateDir returns an error if the agent of another home uses the state directory.
func checkStateDir(home homedir.Home, setting string) error {
	dir := home.StateDir(setting)
	if by := homedir.Home(dir).LockedBy(); dir != home.DefaultStateDir() && by != "" && by != home.LockedBy() {
		return problem.New(fmt.Errorf("another agent is already using %s: process %s", dir, by),
			"two homes cannot share a state directory: specify another with --state-dir")
	}
	return nil
}
