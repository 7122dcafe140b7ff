package runner

import (
	"os"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func TestCheckRefusesTheStateDirectoryOfARunningAgent(t *testing.T) {
	at, dir := newHome(t), t.TempDir()
	for _, folder := range []string{"/state", "/runner"} {
		check(t, os.Mkdir(dir+folder, 0o700))
	}
	check(t, checkStateDir(at, dir))
	lock, err := homedir.Home(dir).Lock()
	check(t, err)
	defer lock.Close()
	if err := checkStateDir(at, dir); err == nil || !strings.Contains(err.Error(), "another agent is already using "+dir) {
		t.Errorf("got %v, want that it is in use", err)
	}
	check(t, checkStateDir(at, ""))
}
