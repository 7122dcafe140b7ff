package secgossip

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// smallDisk is a separate file system for the files of one host. When it is full, writes fail or are
// truncated as on a real disk, even for open files. Renames and removals still work.
type smallDisk struct {
	folder     string // folder for the host's files
	fillerFile *os.File
}

const (
	smallDiskSize = 4 << 20
	diskPage      = 4096 // allocation unit of the file system
)

// newSmallDisk mounts a small tmpfs, which needs root. It detaches the mount at once and keeps only a
// descriptor, so that no mount outlives the test.
func newSmallDisk(t *testing.T) (*smallDisk, error) {
	t.Helper()
	at := t.TempDir()
	if err := syscall.Mount("tmpfs", at, "tmpfs", 0, fmt.Sprintf("size=%d,mode=0700", smallDiskSize)); err != nil {
		return nil, err
	}
	root, err := syscall.Open(at, syscall.O_DIRECTORY|syscall.O_CLOEXEC, 0)
	if err = errors.Join(err, syscall.Unmount(at, syscall.MNT_DETACH)); err != nil {
		return nil, err
	}
	t.Cleanup(func() { syscall.Close(root) })
	top := fmt.Sprintf("/proc/self/fd/%d", root)
	d := &smallDisk{folder: filepath.Join(top, "host")}
	if err := os.Mkdir(d.folder, 0o700); err != nil {
		return nil, err
	}
	d.fillerFile, err = os.Create(filepath.Join(top, "others"))
	t.Cleanup(func() { d.fillerFile.Close() })
	return d, err
}

// fill fills the disk, except for the given number of pages.
func (d *smallDisk) fill(pages int) error {
	var now syscall.Statfs_t
	if err := syscall.Statfs(d.folder, &now); err != nil {
		return err
	}
	size := (int64(now.Bfree) - int64(pages)) * diskPage
	if size <= 0 {
		return nil
	}
	return syscall.Fallocate(int(d.fillerFile.Fd()), 0, 0, size)
}

// clear frees the space that fill has used.
func (d *smallDisk) clear() error { return d.fillerFile.Truncate(0) }
