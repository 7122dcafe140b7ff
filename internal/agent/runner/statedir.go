package runner

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// makeStateDir creates the runner's folder in the state directory, and returns the state directory.
func makeStateDir(home homedir.Home, settings settings.Settings, logger *slog.Logger) (homedir.StateDir, error) {
	dir := home.StateDir(settings.StateDir)
	if dir == home.DefaultStateDir() {
		if settings.StateDir != "" && string(dir) != settings.StateDir {
			logger.Warn("using the existing state in the home; to move it, " +
				"stop the agent and move or copy state/ and runner/ into the state directory")
		}
	} else if err := dir.Make(); err != nil {
		return "", err
	}
	if err := dir.CheckWritable(home); err != nil {
		return "", err
	}
	return dir, dir.MakeRunner()
}

// privatePaths returns the files and folders that no handler or provider may read.
func (r *Runner) privatePaths(settings settings.Settings) []string {
	private := slices.Concat(r.home.PrivatePaths(), settings.Unlock.PrivatePaths())
	if r.stateDir != r.home.DefaultStateDir() {
		private = append(private, r.stateDir.PrivatePaths()...)
	}
	return slices.DeleteFunc(private, func(path string) bool {
		_, err := os.Stat(filepath.Dir(path))
		return errors.Is(err, fs.ErrNotExist) // Check may run before the state directory exists
	})
}
