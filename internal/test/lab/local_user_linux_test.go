package lab

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Threats L02 and L03: the test looks at a running agent without root. Its handlers have the agent's own user.
func TestLocalUserFindsNoSecretOfARunningAgent(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	who := "as it is"
	if os.Geteuid() == 0 {
		who = "an ordinary user"
	}
	l, n := withHandler(t, users(t)[who])
	asUser := n.Prefix
	n.Prefix = slices.Concat(asUser, []string{"sh", "-c", `umask 0; exec "$@"`, "sh"})
	must(t, l.Start(t.Context(), n))
	_, err := l.Run(t.Context(), Command{
		Args:   []string{"--home", l.PathOf(n.Name), "--rpc-addr", n.RPC, "keys", "rotate"},
		Prefix: n.Prefix,
	})
	must(t, err)

	// Yama does not protect environ, so only the agent's own settings can refuse that part of its memory.
	for _, pid := range []int{n.PID(), n.NetworkPID()} {
		for file, isPublic := range map[string]bool{"status": true, "mem": false, "environ": false} {
			args := slices.Concat(asUser, []string{"sh", "-c", fmt.Sprintf(": < /proc/%d/%s", pid, file)})
			out, _ := exec.Command(args[0], args[1:]...).CombinedOutput()
			if strings.Contains(string(out), "Permission denied") == isPublic {
				t.Errorf("%s of process %d: got %q, want that it opens: %t", file, pid, out, isPublic)
			}
		}
	}

	publicFiles := regexp.MustCompile(`\.(pem|crt|cred|yaml)$|/client/(rpc-addr|agents|further-agents)$`)
	must(t, filepath.WalkDir(l.PathOf(n.Name), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || publicFiles.MatchString(path) {
			return err
		}
		if info, err := entry.Info(); err == nil && info.Mode()&0o077 != 0 { // temporary files may be gone
			t.Errorf("%s has the mode %v, want access only for its owner", path, info.Mode())
		}
		return nil
	}))
}
