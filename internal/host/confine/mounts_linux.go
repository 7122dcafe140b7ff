package confine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/host/procfs"
)

// Tree is a folder in which a process builds its new root file system, on a kernel without Landlock. The process needs
// CAP_SYS_ADMIN and a private mount namespace. The host's mounts do not change.
type Tree string

// ErrPivotRefused is returned if the kernel refuses pivot_root(2), for example on a host that runs from its initramfs.
var ErrPivotRefused = errors.New("entering the new file system")

// Path returns the location that a path of the tree has before ReplaceRoot.
func (t Tree) Path(path string) string { return filepath.Join(string(t), path) }

// BindPath makes the file or folder source visible at path in the tree, including all mounts below source.
func (t Tree) BindPath(source, path string) error {
	if err := t.MakeMountPoint(source, path); err != nil {
		return err
	}
	if err := unix.Mount(source, t.Path(path), "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("mounting %q: %w", source, err)
	}
	return nil
}

// MakeMountPoint creates path in the tree unless it exists. It creates a folder if source is a folder, and a file
// otherwise.
func (t Tree) MakeMountPoint(source, path string) error {
	if _, err := os.Lstat(t.Path(path)); err == nil {
		return nil
	}
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	if info.IsDir() {
		return os.MkdirAll(t.Path(path), 0o755)
	}
	return errors.Join(os.MkdirAll(filepath.Dir(t.Path(path)), 0o755), os.WriteFile(t.Path(path), nil, 0o600))
}

// MakeReadOnly makes all present mounts of the tree read-only, and disables their devices and set-uid bits. Their
// programs stay executable only with Policy.CanRunPrograms.
func (t Tree) MakeReadOnly(p Policy) error {
	// The MOUNT_ATTR_ constants of these flags have the same values.
	flags := uintptr(unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV)
	if !p.CanRunPrograms {
		flags |= unix.MS_NOEXEC
	}
	if unix.MountSetattr(unix.AT_FDCWD, string(t), unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: uint64(flags)}) == nil {
		return nil
	}
	return t.remountEach(flags) // before Linux 5.12, or if a container runtime blocks the call
}

// remountEach sets flags on the mounts of the tree one by one.
func (t Tree) remountEach(flags uintptr) error {
	root, err := filepath.EvalSymlinks(string(t))
	if err != nil {
		return err
	}
	mounts, err := procfs.ReadMounts("/proc/self")
	if err != nil {
		return err
	}
	optionsByPath := make(map[string][]string) // if mounts are stacked, the last mount is visible
	for _, mount := range mounts {
		optionsByPath[mount.Path] = mount.Options
	}
	for path, options := range optionsByPath {
		if !strings.HasPrefix(path+"/", root+"/") {
			continue
		}
		flags := flags | unix.MS_REMOUNT | unix.MS_BIND
		if slices.Contains(options, "noexec") {
			flags |= unix.MS_NOEXEC // a user namespace cannot clear this flag
		}
		switch err := unix.Mount("", path, "", flags, ""); err {
		case nil, unix.EACCES, unix.ENOENT, unix.ENOTDIR, unix.EINVAL:
			// These errors mean that this user cannot reach the mount, or that another mount hides it.
		default:
			return fmt.Errorf("making %q read-only: %w", path, err)
		}
	}
	return nil
}

// ReplaceRoot makes the tree the root of this process, and unmounts the old root.
func (t Tree) ReplaceRoot() error {
	if err := unix.Chdir(string(t)); err != nil {
		return err
	}
	// This stacks the old root on top of the new root. Unmount removes the old root.
	if err := unix.PivotRoot(".", "."); err != nil {
		return fmt.Errorf("%w: %w", ErrPivotRefused, err)
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return fmt.Errorf("leaving the host's file system: %w", err)
	}
	return unix.Chdir("/")
}
