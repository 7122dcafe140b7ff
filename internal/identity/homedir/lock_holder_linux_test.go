package homedir

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// Folders on different file systems may have the same inode number.
func TestLockedByDistinguishesFileSystems(t *testing.T) {
	var homes []Home
	for range 2 {
		disk := t.TempDir()
		if err := syscall.Mount("none", disk, "tmpfs", 0, "size=64k,mode=0700"); err != nil {
			missing.SkipPrivilegedf(t, "needs root: %v", err)
		}
		t.Cleanup(func() { _ = syscall.Unmount(disk, syscall.MNT_DETACH) })
		h := Home(filepath.Join(disk, "home"))
		if err := os.Mkdir(string(h), 0o700); err != nil {
			t.Fatal(err)
		}
		homes = append(homes, h)
	}
	lock, err := homes[0].Lock()
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if got := homes[0].LockedBy(); got != strconv.Itoa(os.Getpid()) {
		t.Errorf("the home is locked by %q, want this process", got)
	}
	if got := homes[1].LockedBy(); got != "" {
		t.Errorf("the home on the other disk is locked by %q", got)
	}
}
