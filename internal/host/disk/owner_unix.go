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

// Owner returns the user and group IDs of a file. ok is false if info does not contain them.
func Owner(info fs.FileInfo) (user, group int, ok bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, false
	}
	return int(stat.Uid), int(stat.Gid), true
}

// RemedyForRoot returns a hint for root about a file that belongs to another user. If that user also owns the
// folder, the hint names the condition for chown, because that user's agent or client would lose access.
func RemedyForRoot(path string, owner int) string {
	if info, err := os.Stat(filepath.Dir(path)); err == nil {
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) == owner {
			return fmt.Sprintf("fix: if that user needs the file, put `sudo -u '#%d'` before this command; otherwise `chown 0 %s`", owner, shell.Quote(path))
		}
	}
	return "run this as that user, or: chown 0 " + shell.Quote(path)
}
