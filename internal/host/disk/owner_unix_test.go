//go:build unix

package disk

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRemedyForRootNamesBothWaysInAnotherUsersFolder(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root, to give files away")
	}
	home := t.TempDir()
	path := filepath.Join(home, "key")
	if err := os.Chown(home, 1001, 1001); err != nil {
		t.Fatal(err)
	}
	if got := WithFixForRoot(os.ErrPermission, path, 1001).Error(); !strings.Contains(got, "otherwise `chown 0 ") || !strings.Contains(got, "#1001") {
		t.Errorf("in a folder of that user: got %q, want sudo and chown", got)
	}
	if got := WithFixForRoot(os.ErrPermission, filepath.Dir(path), 1001).Error(); !strings.Contains(got, "sudo -u") {
		t.Errorf("got %q for the user's folder, want sudo -u", got)
	}
	if got := WithFixForRoot(os.ErrPermission, path, 1002).Error(); !strings.Contains(got, "chown 0") {
		t.Errorf("in another folder: got %q", got)
	}
}
