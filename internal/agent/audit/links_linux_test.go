package audit

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/secgossip/secgossip/internal/host/disk"
)

// Threat L07: root reads the log in a folder of the network process.
func TestLogIsNotReadThroughALink(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink(filepath.Join(writeRecords(t, 3), fileName(1)), filepath.Join(dir, fileName(1))); err != nil {
		t.Fatal(err)
	}
	if _, _, err := read(dir); !errors.Is(err, disk.ErrNotRegular) {
		t.Errorf("got %v, want %v", err, disk.ErrNotRegular)
	}
}
