package netprocess

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/host/confine"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// mountFiles replaces the root file system of this process with one that contains only the required files. It
// is the fallback for kernels without Landlock. It requires CAP_SYS_ADMIN and a private mount namespace, and
// changes nothing outside that namespace.
func mountFiles(policy confine.Policy, order *link.StartConfig, socketFolder string) error {
	defer unix.Umask(unix.Umask(0)) // the unprivileged user needs access to the new folders
	// Use the real paths, because the inherited descriptors refer to mounts in the host's namespace.
	home, dir := homedir.Home(order.Home), homedir.StateDir(order.StateDir)
	own := fmt.Sprintf("/proc/%d", os.Getpid())
	type mount struct {
		source, path string
		isWritable   bool
	}
	mounts := []mount{
		{filepath.Join(string(dir), "node"), "/agent/node", true},
		{dir.State(), homedir.StateDir("/agent").State(), true},
		{os.DevNull, os.DevNull, true},
		{own, "/proc/self", true},
		{own, own, true}, // in a cgo build, package psx lists the threads here
		{socketFolder, socketFolder, true},
	}
	readable, _ := systemPaths(home, true)
	for _, path := range readable {
		mounts = append(mounts, mount{path, path, false})
	}
	// Mounting the new root on the runner's folder also hides that folder.
	tree := confine.Tree(dir.Runner())
	if err := unix.Mount("agent", dir.Runner(), "tmpfs",
		unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "size=64k,mode=0755"); err != nil {
		return fmt.Errorf("mounting a root: %w", err)
	}
	for _, m := range mounts {
		if _, err := os.Stat(m.source); err != nil {
			continue // this host lacks the path, or the agent has no socket
		}
		err := tree.BindPath(m.source, m.path)
		if err == nil && !m.isWritable {
			err = confine.Tree(tree.Path(m.path)).MakeReadOnly(policy)
		}
		if err != nil {
			return err
		}
	}
	return enterTree(tree)
}

// enterTree makes the tree the root directory of this process.
func enterTree(tree confine.Tree) error {
	process, err := unix.Open(tree.Path("agent"), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(process)
	// Replace the inherited folder descriptors, because they lead outside the new root. This drops the
	// references of this process to the locks. That is safe because the runner still holds the locks and
	// outlives this process.
	for _, fd := range []int{HomeFD, DirFD} {
		if err := unix.Dup3(process, fd, unix.O_CLOEXEC); err != nil {
			return err
		}
	}
	if err := unix.Mount("", string(tree), "",
		unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return err
	}
	if err = tree.ReplaceRoot(); errors.Is(err, confine.ErrPivotRefused) {
		return unix.Chroot(".") // the tree is the working directory
	}
	return err
}
