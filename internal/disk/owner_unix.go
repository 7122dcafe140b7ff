//go:build unix

package disk

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/secgossip/secgossip/internal/shell"
)

// Owner returns the user and the group of a file. ok is false on systems that have none.
func Owner(info fs.FileInfo) (user, group int, ok bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, false
	}
	return int(stat.Uid), int(stat.Gid), true
}

// RemedyForRoot returns what root may do that meets a file of another user. If the folder is that user's
// too, it belongs to an agent or a client of theirs, which would lose the file by a change of its owner.
func RemedyForRoot(path string, owner int) string {
	if info, err := os.Stat(filepath.Dir(path)); err == nil {
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) == owner {
			return fmt.Sprintf("fix: run this as that user, by `sudo -u '#%d'` before it", owner)
		}
	}
	return "run this as that user, or: chown 0 " + shell.Quote(path)
}
