package sandbox

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// mountFullProc mounts a whole /proc for this process, beside its own, once.
//
// A run in a user namespace can mount its own /proc only where the agent sees a whole one. The unit of
// systemd hides parts of it from the agent (ProtectKernelTunables=), and without a user namespace nothing
// but the cgroup limits the processes of a run.
//
// The second one is read-only, and lies in a folder that no other user can enter. The mount is in the namespace of the
// service, and ends with the service.
var mountFullProc = sync.OnceValue(func() error {
	folder := os.Getenv("RUNTIME_DIRECTORY") // systemd makes it for the service, and removes it
	if !filepath.IsAbs(folder) {
		return errors.New("systemd has given this process no folder")
	}
	info, err := os.Stat(folder)
	if err != nil {
		return err
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err
	}
	if info.Mode().Perm() != 0o700 || isShared(string(mounts), folder) {
		return fmt.Errorf("others could see what is mounted in %q", folder)
	}
	path := filepath.Join(folder, "proc")
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return unix.Mount("proc", path, "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC|unix.MS_RDONLY, "")
})

// isShared reports whether what is mounted at path appears in other namespaces too, given the list of mounts of this
// one. A mount of a service only follows the host's (master).
func isShared(mounts, path string) (shared bool) {
	longest := ""
	for line := range strings.Lines(mounts) {
		mount, _, _ := strings.Cut(line, " - ")
		fields := strings.Fields(mount)
		if len(fields) < 6 || !Within(path, fields[4]) || len(fields[4]) < len(longest) {
			continue
		}
		longest, shared = fields[4], strings.Contains(mount, " shared:") && !strings.Contains(mount, " master:")
	}
	return shared
}
