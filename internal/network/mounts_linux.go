package network

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/link"
)

// mount is a part of the host's file system that stays visible.
type mount struct {
	from, to   string
	isWritable bool
}

// mountFiles gives this process a file system with only the files that it needs, for kernels
// without Landlock. It takes CAP_SYS_ADMIN and a mount namespace of its own, outside of which
// nothing changes.
func mountFiles(order *link.StartConfig, socketFolder string) fileLayer {
	layer := fileLayer{mechanism: "mounts of its own"}
	// By paths, since the descriptors of the start lead to the host's mounts.
	at, dir := home.Home(order.Home), home.StateDir(order.StateDir)
	node, state := "/agent/node", home.StateDir("/agent").State()
	own := fmt.Sprintf("/proc/%d", os.Getpid())
	mounts := []mount{
		{filepath.Join(string(dir), "node"), node, true},
		{dir.State(), state, true},
		{os.DevNull, os.DevNull, true},
		{own, "/proc/self", true},
		{own, own, true}, // where package psx finds the threads of a program with cgo
	}
	if socketFolder != "" {
		mounts = append(mounts, mount{socketFolder, socketFolder, true})
	}
	dirs, _ := systemPaths(at, true)
	for _, dir := range dirs {
		mounts = append(mounts, mount{dir, dir, false})
	}
	// The runner's folder is the mount point: that hides it as well.
	layer.problem = enterRoot(dir.Runner(), mounts)
	return layer
}

// enterRoot makes a folder the root of this process's file system, with only these mounts in it.
func enterRoot(root string, mounts []mount) error {
	defer unix.Umask(unix.Umask(0)) // another user will use these folders
	sources := make([]int, len(mounts))
	for i, m := range mounts {
		var err error
		if sources[i], err = unix.Open(m.from, unix.O_PATH|unix.O_CLOEXEC, 0); err != nil {
			continue // -1: it is not there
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
		if err := bindDescriptor(sources[i], filepath.Join(root, m.to), m.isWritable); err != nil {
			return fmt.Errorf("mounting %s: %w", m.from, err)
		}
	}
	agent, err := unix.Open(filepath.Join(root, "agent"), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(agent)
	// These descriptors lead outside, and are replaced. That gives up this process's share of
	// the locks: the runner keeps them, and this process does not outlive it.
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
		err = unix.Unmount(".", unix.MNT_DETACH) // the host's root, which now covers the new one
		if err != nil {
			return err
		}
	} else if err := unix.Chroot("."); err != nil { // pivot_root fails on a host that runs from its initramfs
		return err
	}
	return unix.Chdir("/")
}

// bindDescriptor mounts the file or folder of a descriptor.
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
