//go:build unix

package disk

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/secgossip/secgossip/internal/problem"
)

// Owner returns the user and group IDs of a file. ok is false if info does not contain them.
func Owner(info fs.FileInfo) (user, group int, ok bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, false
	}
	return int(stat.Uid), int(stat.Gid), true
}

// WithFixForRoot adds a fix to err for the case that root finds a file of another user. If that user also
// owns the folder, the fix suggests sudo -u first, because chown would lock out that user's agent or client.
func WithFixForRoot(err error, path string, owner int) error {
	if info, statErr := os.Stat(filepath.Dir(path)); statErr == nil {
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) == owner {
			return problem.WithFix(err, "if that user needs the file, put {} before this command; otherwise {}",
				problem.Here("sudo -u {1}", fmt.Sprint("#", owner)), problem.Here("chown 0 {1}", path))
		}
	}
	return problem.WithFixAfter(err, "; ", "run this as that user, or {}", problem.Here("chown 0 {1}", path))
}
