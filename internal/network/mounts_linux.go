package network

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/link"
)

// mount describes a host path that stays visible in the new root file system.
type mount struct {
	source, target string
	isWritable     bool
}

// mountFiles replaces the root file system of this process with one that contains only the required files. It
// is the fallback for kernels without Landlock. It requires CAP_SYS_ADMIN and a private mount namespace, and
// changes nothing outside that namespace.
func mountFiles(order *link.StartConfig, socketFolder string) fileLayer {
	layer := fileLayer{mechanism: "mounts of its own"}
	// Use the real paths, because the inherited descriptors refer to mounts in the host's namespace.
	at, dir := home.Home(order.Home), home.StateDir(order.StateDir)
	node, state := "/agent/node", home.StateDir("/agent").State()
	own := fmt.Sprintf("/proc/%d", os.Getpid())
	mounts := []mount{
		{filepath.Join(string(dir), "node"), node, true},
		{dir.State(), state, true},
		{os.DevNull, os.DevNull, true},
		{own, "/proc/self", true},
		{own, own, true}, // in a cgo build, package psx lists the threads here
	}
	if socketFolder != "" {
		mounts = append(mounts, mount{socketFolder, socketFolder, true})
	}
	dirs, _ := systemPaths(at, true)
	for _, dir := range dirs {
		mounts = append(mounts, mount{dir, dir, false})
	}
	// Mounting the new root on the runner's folder also hides that folder.
	layer.problem = enterRoot(dir.Runner(), mounts)
	return layer
}

// enterRoot mounts a tmpfs on root, binds the given mounts into it, and makes it the root directory of this
// process.
func enterRoot(root string, mounts []mount) error {
	defer unix.Umask(unix.Umask(0)) // the unprivileged user needs access to the new folders
	sources := make([]int, len(mounts))
	for i, m := range mounts {
		var err error
		if sources[i], err = unix.Open(m.source, unix.O_PATH|unix.O_CLOEXEC, 0); err != nil {
			continue // sources[i] is -1, so the missing path is skipped
		}
		defer unix.Close(sources[i])
	}
	if err := unix.Mount("agent", root, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "size=64k,mode=0755"); err != nil {
		return fmt.Errorf("mounting a root: %w", err)
	}
	for i, m := range mounts {
		if sources[i] < 0 {
			continue
		}
		if err := bindDescriptor(sources[i], filepath.Join(root, m.target), m.isWritable); err != nil {
			return fmt.Errorf("mounting %s: %w", m.source, err)
		}
	}
	agent, err := unix.Open(filepath.Join(root, "agent"), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(agent)
	// Replace the inherited folder descriptors, because they lead outside the new root. This drops the
	// references of this process to the locks. That is safe because the runner still holds the locks and
	// outlives this process.
	for _, fd := range []int{HomeFD, DirFD} {
		if err := unix.Dup3(agent, fd, unix.O_CLOEXEC); err != nil {
			return err
		}
	}
	if err := unix.Mount("", root, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return err
	}
	if err := unix.Chdir(root); err != nil {
		return err
	}
	if err := unix.PivotRoot(".", "."); err == nil {
		err = unix.Unmount(".", unix.MNT_DETACH) // detach the old root, which is stacked on the new root
		if err != nil {
			return err
		}
	} else if err := unix.Chroot("."); err != nil { // pivot_root fails on a host that runs from its initramfs
		return err
	}
	return unix.Chdir("/")
}

// bindDescriptor bind-mounts the file or folder that the descriptor source refers to. The mount is read-only
// unless write is true.
func bindDescriptor(source int, to string, write bool) error {
	from := fmt.Sprintf("/proc/self/fd/%d", source)
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	folder := to
	if !info.IsDir() {
		folder = filepath.Dir(to)
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	if !info.IsDir() {
		if err := os.WriteFile(to, nil, 0o600); err != nil {
			return err
		}
	}
	if err := unix.Mount(from, to, "", unix.MS_BIND|unix.MS_REC, ""); err != nil || write {
		return err
	}
	return unix.Mount("", to, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
}
