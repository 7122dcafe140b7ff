package disktest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// MakeUnreadable replaces a file with a symlink loop, so that opening it fails until restore is called.
// Changing the mode would not work, because root can read any file.
func MakeUnreadable(t testing.TB, path string) (restore func()) {
	t.Helper()
	elsewhere := filepath.Join(t.TempDir(), "file")
	if err := errors.Join(os.Rename(path, elsewhere), os.Symlink(filepath.Base(path), path)); err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		if err := errors.Join(os.Remove(path), os.Rename(elsewhere, path)); err != nil {
			t.Fatalf("the unreadable file did not stay: %v", err)
		}
	}
}
