package disk

import (
	"os"
	"path/filepath"
)

// MakeFolder creates a folder with mode 0700 unless it exists. It syncs the parent, because otherwise a power cut could
// remove the folder with all its synced files. It ignores a failed sync, because the parent may be unreadable.
func MakeFolder(path string) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	_ = SyncFolder(filepath.Dir(path))
	return nil
}
