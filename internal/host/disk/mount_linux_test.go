package disk

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"testing"
)

// mountTmpfs mounts a tmpfs that only the test's thread can see, and returns its path.
func mountTmpfs(t *testing.T, options string) (folder string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting needs root")
	}
	runtime.LockOSThread() // the thread and its mount namespace end with the test
	folder = t.TempDir()
	if err := errors.Join(
		syscall.Unshare(syscall.CLONE_NEWNS),
		syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""),
		syscall.Mount("test", folder, "tmpfs", 0, options),
	); err != nil {
		t.Skip("nothing can be mounted here: ", err)
	}
	t.Cleanup(func() { syscall.Unmount(folder, syscall.MNT_DETACH) })
	return folder
}
