package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// mountTree is the root file system of a run on a kernel without Landlock. It shows the readable paths
// read-only, hides the private paths, and mounts the writable paths on top.
//
// A read-only mount protects less than Landlock, because named pipes and devices in it stay writable. The run
// therefore gets its own /dev, and devices elsewhere do not work. Named pipes, like Unix sockets with a path,
// are protected only by their mode.
type mountTree struct {
	base   string   // tmpfs in which the tree is built
	root   string   // folder in base that becomes "/"
	covers []string // empty files and folders that are mounted over hidden paths
}

// devices lists the entries of /dev that programs expect.
var devices = []string{"null", "zero", "full", "random", "urandom"}

// newMountTree builds the read-only part of the tree. It uses the working directory as a temporary mount
// point.
func newMountTree(spec *spec) (*mountTree, error) {
	t := &mountTree{base: spec.Work, root: filepath.Join(spec.Work, "root")}
	options := fmt.Sprintf("mode=0700,uid=%d,gid=%d", os.Getuid(), os.Getgid())
	if err := unix.Mount("tree", t.base, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, options); err != nil {
		return nil, fmt.Errorf("mounting: %w", err)
	}
	if err := errors.Join(os.Mkdir(t.root, 0o700), t.showPaths(spec.Roots)); err != nil {
		return nil, err
	}
	for _, path := range append([]string{"/dev"}, spec.Private...) {
		if err := t.cover(path); err != nil {
			return nil, err
		}
	}
	for _, path := range spec.Readable {
		if err := t.showAt(path, path); err != nil {
			return nil, err
		}
	}
	places := []string{"/proc", spec.Work}
	for _, path := range append(places, spec.Writable...) {
		if err := t.makeMountPoint(path, path); err != nil {
			return nil, err
		}
	}
	if err := t.placeDevices(); err != nil {
		return nil, err
	}
	return t, t.makeReadOnly()
}

// stagingPath returns the location of a path of the run before pivotInto.
func (t *mountTree) stagingPath(path string) string { return filepath.Join(t.root, path) }

// showPaths bind-mounts the existing paths of roots into the tree.
func (t *mountTree) showPaths(roots []string) error {
	if slices.Contains(roots, "/") {
		return bindMount("/", t.root)
	}
	if err := bindMount(t.root, t.root); err != nil { // pivot_root(2) needs a mount point
		return err
	}
	for _, path := range slices.Sorted(slices.Values(roots)) { // folders come before their contents
		physical, err := filepath.EvalSymlinks(path)
		if err != nil {
			continue
		}
		for _, name := range []string{physical, path} {
			if _, err := os.Lstat(t.stagingPath(name)); err == nil {
				continue // already mounted with its parent folder
			}
			if err := t.showAt(physical, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// cover hides a path under an empty file or folder. It skips a path that this user cannot reach.
func (t *mountTree) cover(path string) error {
	info, err := os.Lstat(t.stagingPath(path))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.ENOTDIR) {
		return nil
	}
	if err != nil {
		return err
	}
	blank := filepath.Join(t.base, strconv.Itoa(len(t.covers)))
	t.covers = append(t.covers, blank)
	if info.IsDir() {
		err = os.Mkdir(blank, 0o700)
	} else {
		err = os.WriteFile(blank, nil, 0o600)
	}
	return errors.Join(err, bindMount(blank, t.stagingPath(path)))
}

// showAt bind-mounts the host path from at path in the tree.
func (t *mountTree) showAt(from, path string) error {
	return errors.Join(t.makeMountPoint(from, path), bindMount(from, t.stagingPath(path)))
}

// makeMountPoint creates path in the tree unless it exists. It creates a folder if the host path like is a
// folder, and a file otherwise.
func (t *mountTree) makeMountPoint(like, path string) error {
	if _, err := os.Lstat(t.stagingPath(path)); err == nil {
		return nil
	}
	info, err := os.Stat(like)
	if err != nil {
		return err
	}
	if info.IsDir() {
		return os.MkdirAll(t.stagingPath(path), 0o700)
	}
	return errors.Join(os.MkdirAll(filepath.Dir(t.stagingPath(path)), 0o700), os.WriteFile(t.stagingPath(path), nil, 0o600))
}

func (t *mountTree) placeDevices() error {
	var problems []error
	for _, name := range devices {
		problems = append(problems, os.WriteFile(t.stagingPath("/dev/"+name), nil, 0o600))
	}
	for name, target := range map[string]string{"fd": "", "stdin": "/0", "stdout": "/1", "stderr": "/2"} {
		problems = append(problems, os.Symlink("/proc/self/fd"+target, t.stagingPath("/dev/"+name)))
	}
	return errors.Join(problems...)
}

// makeReadOnly makes the tree read-only and the covers unreadable. The first cover is /dev, which stays
// readable.
func (t *mountTree) makeReadOnly() error {
	for _, path := range t.covers[1:] {
		mode := fs.FileMode(0o111) // searchable, because the scratch directory may be inside
		if info, err := os.Stat(path); err == nil && !info.IsDir() {
			mode = 0
		}
		if err := os.Chmod(path, mode); err != nil {
			return err
		}
	}
	wanted := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV}
	if unix.MountSetattr(unix.AT_FDCWD, t.root, unix.AT_RECURSIVE, &wanted) == nil {
		return nil
	}
	return t.remountEachReadOnly() // before Linux 5.12, or if a container runtime blocks the call
}

// remountEachReadOnly makes the mounts of the tree read-only one by one.
func (t *mountTree) remountEachReadOnly() error {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		if len(fields) < 6 {
			continue
		}
		path := mountPathUnescaper.Replace(fields[4])
		if !IsWithin(path, t.root) {
			continue
		}
		flags := uintptr(unix.MS_REMOUNT | unix.MS_BIND | unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV)
		if slices.Contains(strings.Split(fields[5], ","), "noexec") {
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

// mountPathUnescaper decodes the octal escapes in the paths of /proc/self/mountinfo.
var mountPathUnescaper = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mountWritable mounts the devices and the writable paths into the tree.
func (t *mountTree) mountWritable(writable []string) error {
	for _, name := range devices {
		if err := bindMount("/dev/"+name, t.stagingPath("/dev/"+name)); err != nil {
			return err
		}
	}
	for _, path := range writable {
		fd, err := openWritable(path)
		if err != nil {
			return fmt.Errorf("writable path: %w", err)
		}
		err = bindMount(fdPath(fd), t.stagingPath(path)) // the file that openWritable has checked
		unix.Close(fd)
		if err != nil {
			return err
		}
	}
	return nil
}

// pivotInto makes the tree the root of this process, and unmounts the old root.
func (t *mountTree) pivotInto() error {
	if err := unix.Chdir(t.root); err != nil {
		return err
	}
	// This stacks the old root on top of the new one. Unmount removes it.
	if err := unix.PivotRoot(".", "."); err != nil {
		return fmt.Errorf("entering the run's file system: %w", err)
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return fmt.Errorf("leaving the host's file system: %w", err)
	}
	return unix.Chdir("/")
}

// bindMount makes a file or folder visible at another path, including all mounts below it.
func bindMount(from, to string) error {
	if err := unix.Mount(from, to, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("mounting %q: %w", from, err)
	}
	return nil
}
