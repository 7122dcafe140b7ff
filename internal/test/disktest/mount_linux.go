package disktest

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// MountTmpfs mounts a tmpfs that only the test's thread can see, and returns its path.
func MountTmpfs(t *testing.T, options string) (folder string) {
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
		missing.SkipPrivilegedf(t, "nothing can be mounted here: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(folder, syscall.MNT_DETACH) })
	return folder
}
