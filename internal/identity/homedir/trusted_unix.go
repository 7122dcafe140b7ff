//go:build unix

package homedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/keyring"
)

// OpenTrusted opens a public file that must be protected from modification, such as the trust bundle or the
// settings. It must be a regular file. The file and its folder must belong to root or the current user, and
// other users must be unable to change or replace it. Otherwise the error wraps keyring.ErrPermissions and
// includes the fix.
//
// Threat L06: OpenTrusted checks the open descriptor, so the file cannot be swapped between the check and the read.
func OpenTrusted(path string) (*os.File, error) {
	folders := []string{filepath.Dir(path)}
	if real, err := filepath.EvalSymlinks(path); err == nil && filepath.Dir(real) != folders[0] {
		folders = append(folders, filepath.Dir(real))
	}
	for _, folder := range folders {
		info, err := os.Stat(folder)
		if err != nil {
			return nil, err
		}
		if err := checkTrusted(folder, info, os.Geteuid()); err != nil {
			return nil, err
		}
	}
	// O_NONBLOCK prevents a named pipe from blocking the open.
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%q: %w: it is not a regular file", path, keyring.ErrPermissions)
	}
	if err == nil {
		err = checkTrusted(path, info, os.Geteuid())
	}
	if err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

// checkTrusted returns an error unless the file belongs to root or to the user self, and only its owner can
// write to it. It accepts a writable folder with the sticky bit, such as /tmp, because other users cannot
// replace files there.
func checkTrusted(path string, info fs.FileInfo, self int) error {
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	if owner != 0 && self == 0 {
		return disk.WithFixForRoot(fmt.Errorf("%q: %w: it belongs to user %d", path, keyring.ErrPermissions, owner),
			path, owner)
	}
	if owner != 0 && owner != self {
		err := fmt.Errorf("%q: %w: it belongs to user %d", path, keyring.ErrPermissions, owner)
		if disk.IsUnrelatedFolder(path) {
			return problem.WithFix(err, "run this as that user, or specify a folder that belongs to you")
		}
		return problem.WithCommand(err, "chown {1} {2}", self, path)
	}
	sticky := info.IsDir() && info.Mode()&fs.ModeSticky != 0
	if info.Mode().Perm()&0o022 != 0 && !sticky {
		return problem.WithCommand(
			fmt.Errorf("%q: %w: mode %04o lets others change it", path, keyring.ErrPermissions, info.Mode().Perm()),
			"chmod go-w {1}", path)
	}
	return nil
}

// OtherOwner returns the name of the home's owner if this process runs as root and the home belongs to
// another user. An owner without an account is named #UID, as for `sudo -u`.
func (h Home) OtherOwner() (name string, ok bool) {
	info, err := os.Stat(string(h))
	if err != nil || os.Geteuid() != 0 || info.Sys().(*syscall.Stat_t).Uid == 0 {
		return "", false
	}
	id := strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Uid))
	if account, err := user.LookupId(id); err == nil {
		return account.Username, true
	}
	return "#" + id, true
}

// checkWritable returns an error if path is on a read-only file system.
func checkWritable(path string) error {
	const write = 2 // W_OK
	if err := syscall.Access(path, write); errors.Is(err, syscall.EROFS) {
		return err
	}
	return nil // a permission error is reported by the write itself
}

// checkOwner returns an error if the file belongs to a user other than the current user.
func checkOwner(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if owner := int(info.Sys().(*syscall.Stat_t).Uid); owner != os.Geteuid() {
		return fmt.Errorf("%q: %w: it belongs to user %d", path, keyring.ErrPermissions, owner)
	}
	return nil
}

// checkCanReplace returns an error if this process may not replace files in the folder of path.
func checkCanReplace(path string) error {
	const writeAndSearch = 2 | 1 // W_OK, X_OK
	return syscall.Access(filepath.Dir(path), writeAndSearch)
}
