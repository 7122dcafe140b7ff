package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/test/disktest"
)

func TestRemedyIsForTheCause(t *testing.T) {
	denied := "right user"
	if os.Geteuid() == 0 {
		denied = "SELinux"
	}
	for err, want := range map[syscall.Errno]string{
		syscall.ENOSPC: "free disk space", syscall.EDQUOT: "quota", syscall.EROFS: "read-only", syscall.EACCES: denied,
		syscall.EIO: "the error names",
	} {
		named := fmt.Errorf("state: %w", &os.PathError{Op: "write", Path: filepath.Join(t.TempDir(), "x"), Err: err})
		if got := SuggestWriteFix(named).String(); !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}

// Many small files can use up all inodes while the disk still has free space.
func TestRemedyDetectsMissingInodes(t *testing.T) {
	folder := disktest.MountTmpfs(t, "nr_inodes=3")
	var err error
	for i := 0; err == nil && i < 10; i++ {
		err = os.WriteFile(filepath.Join(folder, fmt.Sprint(i)), nil, 0o600)
	}
	if got := SuggestWriteFix(err).String(); !strings.Contains(got, "df -i") {
		t.Errorf("%v: got %q", err, got)
	}
}
