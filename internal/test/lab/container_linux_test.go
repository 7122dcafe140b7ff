package lab

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// inContainer is a script that runs a program as a container from a scratch image would. The read-only root
// file system holds only the program, a read-only home volume and a state volume. There are no accounts, and
// root has the default capabilities of container engines.
const inContainer = `set -e
root=$1 user=$2 home=$3 state=$4 program=$5
shift 4
mount -t tmpfs root "$root"
mkdir -p "$root/proc" "$root/dev" "$root$home" "$root$state" "$root${program%/*}"
touch "$root/dev/null" "$root$program"
mount -t proc proc "$root/proc"
for path in /dev/null "$home" "$state" "$program"; do mount --bind "$path" "$root$path"; done
mount -o remount,bind,ro "$root$home"
mount -o remount,ro "$root"
usual=-all,+chown,+dac_override,+fowner,+fsetid,+kill,+net_bind_service,+setfcap,+setgid,+setpcap,+setuid,+sys_chroot
exec setpriv --bounding-set "$usual" chroot --userspec="$user" --groups= "$root" "$@"`

// An agent runs, rotates keys and answers commands in a container whose secret files are world-readable.
func TestAgentInAContainerOfItsProgramAlone(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	if os.Geteuid() != 0 || exec.CommandContext(t.Context(), "unshare", "--mount", "true").Run() != nil {
		missing.SkipPrivilegedf(t, "mounts cannot be made here")
	}
	for name, user := range map[string]string{"root": "0:0", "a user": "61000:61000"} {
		t.Run(name, func(t *testing.T) {
			l, n := newAgent(t)
			state := t.TempDir()
			if name != "root" {
				must(t, os.Chown(state, 61000, 61000))
			}
			must(t, filepath.WalkDir(l.PathOf(n.Name), func(path string, entry fs.DirEntry, err error) error {
				if err == nil && entry.IsDir() {
					return os.Chmod(path, 0o755)
				}
				return errors.Join(err, os.Chmod(path, 0o444))
			}))
			n.Prefix = []string{"unshare", "--mount", "sh", "-c", inContainer, "sh", t.TempDir(), user, l.PathOf(n.Name), state}
			n.Flags = []string{"--state-dir", state}
			must(t, l.Start(t.Context(), n))
			for _, args := range [][]string{{"members"}, {"keys", "rotate"}} {
				if _, err := l.Ask(t.Context(), n.Name, n, args...); err != nil {
					t.Error(err)
				}
			}
			info, err := l.Info(t.Context(), n.Name, n)
			must(t, err)
			if !strings.HasPrefix(info["confinement"]["files"], "enforced: true") || info["keys"]["primary"] != "2" {
				t.Errorf("got %v and %v", info["confinement"], info["keys"])
			}
			must(t, n.Stop())
			must(t, l.Start(t.Context(), n)) // restart with the existing state
			must(t, n.Stop())
		})
	}
}
