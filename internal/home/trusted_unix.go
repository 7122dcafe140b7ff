//go:build unix

package home

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/keyring"
)

// OpenTrusted opens a file that is no secret but decides what this host does:
// whom it trusts, which programs it runs. It must be a regular file of ours or
// root's that nobody else can write to, in a folder in which nobody else can put
// another in its place. The error is keyring.ErrPermissions with the fix, or the
// operating system's.
//
// Threat L06: the file is judged by its descriptor, and that is what is read.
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
	// O_NONBLOCK: a pipe by this name must not make us wait.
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

// checkTrusted is the rule. In a folder with the sticky bit, such as /tmp, only
// the owner of a file can put another in its place.
func checkTrusted(path string, info fs.FileInfo, self int) error {
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	if owner != 0 && self == 0 {
		return fmt.Errorf("%q: %w: it belongs to user %d; %s", path, keyring.ErrPermissions, owner, disk.RemedyForRoot(path, owner))
	}
	if owner != 0 && owner != self {
		return fmt.Errorf("%q: %w: it belongs to user %d; run: chown %d %s", path, keyring.ErrPermissions, owner, self, shell.Quote(path))
	}
	sticky := info.IsDir() && info.Mode()&fs.ModeSticky != 0
	if info.Mode().Perm()&0o022 != 0 && !sticky {
		return fmt.Errorf("%q: %w: mode %04o lets others change it; run: chmod go-w %s", path, keyring.ErrPermissions, info.Mode().Perm(), shell.Quote(path))
	}
	return nil
}

// OtherOwner is the user that a home of root's commands belongs to, if that is not root.
func (h Home) OtherOwner() (name string, ok bool) {
	info, err := os.Stat(string(h))
	if err != nil || os.Geteuid() != 0 || info.Sys().(*syscall.Stat_t).Uid == 0 {
		return "", false
	}
	id := strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Uid))
	if account, err := user.LookupId(id); err == nil {
		return account.Username, true
	}
	return "'#" + id + "'", true
}

// checkWritable says so if a folder is on a file system that is read-only.
func checkWritable(path string) error {
	const write = 2 // W_OK
	if err := syscall.Access(path, write); errors.Is(err, syscall.EROFS) {
		return err
	}
	return nil // others say themselves who may not write where
}

// checkOwner says whose a file is, if it is another user's.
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

// checkCanReplace reports why a file cannot be replaced by another.
func checkCanReplace(path string) error {
	const writeAndSearch = 2 | 1 // W_OK, X_OK
	return syscall.Access(filepath.Dir(path), writeAndSearch)
}
