package sandbox

import (
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/host/confine"
)

// makeMountsReadOnly makes all mounts read-only, except for the writable paths. It does nothing if the host refuses the
// system calls, because an error would cost the run all its namespaces. The self-test then reports the gap.
//
// Threat L08: Landlock does not restrict chmod(2), utimes(2) or setxattr(2). A read-only mount refuses them.
func makeMountsReadOnly(writable []string) error {
	calls := []uintptr{unix.SYS_OPEN_TREE, unix.SYS_MOVE_MOUNT, unix.SYS_MOUNT_SETATTR}
	if slices.ContainsFunc(calls, confine.IsCallRefused) {
		return nil
	}
	copyByPlace := make(map[int]int) // for each open path, a copy of its mounts that stays writable
	for _, path := range outermostPaths(writable) {
		place, err := openWritable(path)
		if err != nil {
			return fmt.Errorf("writable path: %w", err)
		}
		defer unix.Close(place.fd)
		const flags = unix.OPEN_TREE_CLONE | unix.OPEN_TREE_CLOEXEC | unix.AT_RECURSIVE | unix.AT_EMPTY_PATH
		tree, err := unix.OpenTree(place.fd, "", flags)
		if err != nil {
			return fmt.Errorf("mounting %q: %w", path, err)
		}
		defer unix.Close(tree)
		copyByPlace[place.fd] = tree
	}
	readOnly := &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}
	if err := unix.MountSetattr(unix.AT_FDCWD, "/", unix.AT_RECURSIVE, readOnly); err != nil {
		return fmt.Errorf("making the mounts read-only: %w", err)
	}
	for place, tree := range copyByPlace {
		const flags = unix.MOVE_MOUNT_F_EMPTY_PATH | unix.MOVE_MOUNT_T_EMPTY_PATH
		if err := unix.MoveMount(tree, "", place, "", flags); err != nil {
			return fmt.Errorf("mounting a writable path: %w", err)
		}
	}
	return nil
}

// findHostMounts returns the file that lists the mounts of the host. A service of systemd has its own read-only mounts,
// so it takes the list of systemd.
func findHostMounts() string {
	if os.Getppid() == 1 && os.Getenv("INVOCATION_ID") != "" {
		return "/proc/1/mounts"
	}
	return fmt.Sprintf("/proc/%d/mounts", os.Getpid())
}

// showHostMounts mounts the host's list of mounts over the link /proc/mounts. Otherwise a check for broken disks would
// find all of them read-only. After an error, the link stays.
func showHostMounts(spec *spec) {
	if len(spec.Namespaces) == 0 {
		return
	}
	list, err := unix.OpenTree(unix.AT_FDCWD, spec.HostMounts, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return
	}
	defer unix.Close(list)
	_ = unix.MoveMount(list, "", unix.AT_FDCWD, "/proc/mounts", unix.MOVE_MOUNT_F_EMPTY_PATH) // follows no link
}

// outermostPaths returns the paths that are not within another path. An inner path must not become a mount point,
// because a program could no longer rename or remove it.
func outermostPaths(paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		return slices.ContainsFunc(paths, func(other string) bool { return other != path && IsPathWithin(path, other) })
	})
}
