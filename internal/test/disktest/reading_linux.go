package disktest

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
)

// WithoutReading calls f as a user that can write to folder but cannot open it, so that syncing the folder
// fails.
func WithoutReading(t *testing.T, folder string, f func() error) (err error) {
	t.Helper()
	const user = 65534
	if os.Geteuid() == 0 {
		if err := errors.Join(os.Chmod(filepath.Dir(folder), 0o711), os.Chown(folder, user, user)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(folder, 0o300); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		if os.Geteuid() == 0 {
			if err = syscall.Setfsuid(user); err != nil {
				return
			}
		}
		err = f()
	}()
	<-done
	if err := os.Chmod(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	return err
}
