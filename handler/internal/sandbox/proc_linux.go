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

// mountFullProc mounts a second, unrestricted /proc for this process. Only the first call has an effect.
//
// A run in a user namespace can mount its own /proc only if the agent sees a complete /proc. The systemd unit
// hides parts of /proc (ProtectKernelTunables=). Without a user namespace, only the cgroup would limit the
// processes of a run.
//
// The second mount is read-only and lies in a folder that no other user can enter. It belongs to the mount
// namespace of the service and ends with the service.
var mountFullProc = sync.OnceValue(func() error {
	folder := os.Getenv("RUNTIME_DIRECTORY") // systemd creates and removes this folder
	if !filepath.IsAbs(folder) {
		return errors.New("systemd has not set RUNTIME_DIRECTORY")
	}
	info, err := os.Stat(folder)
	if err != nil {
		return err
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err
	}
	if info.Mode().Perm() != 0o700 || mountWouldPropagate(string(mounts), folder) {
		return fmt.Errorf("a mount in %q would be visible to other users or services", folder)
	}
	path := filepath.Join(folder, "proc")
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return unix.Mount("proc", path, "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC|unix.MS_RDONLY, "")
})

// mountWouldPropagate reports whether a new mount at path would propagate to other mount namespaces. mounts is the
// content of /proc/self/mountinfo. The mounts of a systemd service only receive changes from the host (master).
func mountWouldPropagate(mounts, path string) (shared bool) {
	longest := ""
	for line := range strings.Lines(mounts) {
		mount, _, _ := strings.Cut(line, " - ")
		fields := strings.Fields(mount)
		if len(fields) < 6 || !IsPathWithin(path, fields[4]) || len(fields[4]) < len(longest) {
			continue
		}
		longest, shared = fields[4], strings.Contains(mount, " shared:") && !strings.Contains(mount, " master:")
	}
	return shared
}
