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

// copyPermissions gives path the owner, group and mode of the file that it replaces. A failed chown is an
// error only if the file's group would lose read access.
//
// Threat L07: it uses a descriptor, because the new owner could replace path with a link before the chmod.
func copyPermissions(path string, former fs.FileInfo) error {
	file, err := openNonblocking(path)
	if err != nil {
		return err
	}
	defer file.Close()
	owner, mode := former.Sys().(*syscall.Stat_t), former.Mode().Perm()
	if err := file.Chown(int(owner.Uid), int(owner.Gid)); err != nil && mode&0o040 != 0 && mode&0o004 == 0 {
		return err
	}
	return file.Chmod(mode)
}

// hasTrustedOwner reports whether a file belongs to root or the current user.
func hasTrustedOwner(info fs.FileInfo) bool {
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	return owner == 0 || owner == os.Geteuid()
}

// openNonblocking opens a file for reading. It does not follow a symbolic link or block on a named pipe.
func openNonblocking(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
}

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
	if IsUnrelatedFolder(path) {
		return problem.WithFix(err, "if that is the right folder, put {} before this command; "+
			"otherwise specify a folder that belongs to root", problem.Here("sudo -u {1}", fmt.Sprint("#", owner)))
	}
	folder := filepath.Dir(path)
	chown := problem.Here("chown 0 {1}", path)
	if isFolderOfAgent(path) {
		chown = problem.Here("chown -R 0 {1}", path)
	}
	if info, statErr := os.Stat(path); statErr == nil && info.IsDir() {
		folder = path
	}
	if info, statErr := os.Stat(folder); statErr == nil {
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) == owner {
			return problem.WithFix(err, "if that user needs the file, put {} before this command; otherwise {}",
				problem.Here("sudo -u {1}", fmt.Sprint("#", owner)), chown)
		}
	}
	return problem.WithFixAfter(err, "; ", "run this as that user, or {}", chown)
}

// isFolderOfAgent reports whether path is a home, a state directory or a folder of settings. All files there need the
// same owner. Any other folder may have the files of a person or an application.
func isFolderOfAgent(path string) bool {
	_, err := os.Stat(filepath.Join(path, "node", "keyring.age"))
	return err == nil || filepath.Base(path) == "config.d"
}

// IsUnrelatedFolder reports whether path is a folder that is not known to be part of a home or its state. No hint may
// change the owner of such a folder, because a person or an application could be locked out.
func IsUnrelatedFolder(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return false
	}
	return !isFolderOfAgent(path) && !isHomeOrState(path) && !isHomeOrState(filepath.Dir(path))
}

// isHomeOrState reports whether path is a folder of the installed service, or has the keys of a host or a client.
func isHomeOrState(path string) bool {
	for _, name := range []string{"node/keyring.age", "node/signing.key.age", "client/token"} {
		if _, err := os.Stat(filepath.Join(path, name)); err == nil {
			return true
		}
	}
	return path == "/etc/secgossip" || path == "/var/lib/secgossip"
}
