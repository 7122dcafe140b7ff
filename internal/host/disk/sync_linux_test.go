package disk

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// Syncing /proc or a pipe fails with EINVAL, which proves that the system call is made.
func TestKernelIsAskedToSync(t *testing.T) {
	if err := SyncFolder("/proc"); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("a folder: got %v, want %v", err, syscall.EINVAL)
	}
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	defer in.Close()
	if err := SyncData(in); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("data: got %v, want %v", err, syscall.EINVAL)
	}
}
