// Package sharedfile replaces files that other programs own and read, such as /etc/hosts.
package sharedfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/secgossip/secgossip/internal/host/disk"
)

// Replace replaces a file atomically, because other programs read it. If the file is a mount point, as /etc/hosts
// is in a container, or if only the file is writable, Replace overwrites the file instead.
func Replace(path string, content []byte, warn func(string, ...any)) error {
	old, err := os.Lstat(path)
	if err != nil || !old.Mode().IsRegular() {
		return replaceByRename(path, nil, content, warn)
	}
	err = replaceByRename(path, old, content, warn)
	if !errors.Is(err, syscall.EBUSY) && !IsFolderUnwritable(err) {
		return err
	}
	file, openErr := os.OpenFile(path, os.O_RDWR, 0)
	if openErr != nil {
		return openErr
	}
	return errors.Join(overwriteFile(file, old, content), file.Close())
}

// IsFolderUnwritable reports whether err means that the caller may not create files in a folder.
func IsFolderUnwritable(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// replaceByRename writes a temporary file and renames it to path. If old is not nil, the new file gets the mode, owner,
// group and extended attributes of the old file. If the caller may not set them, replaceByRename calls warn.
func replaceByRename(path string, old fs.FileInfo, content []byte, warn func(string, ...any)) error {
	draft, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	_, err = draft.Write(content)
	mode := fs.FileMode(0o644)
	var lost error
	if old != nil {
		mode, lost = old.Mode().Perm(), errors.Join(copyOwner(draft, old), copyAttributes(draft, path))
	}
	if err = errors.Join(err, draft.Chmod(mode), draft.Sync(), draft.Close()); err == nil {
		err = os.Rename(draft.Name(), path)
	}
	if err != nil {
		os.Remove(draft.Name())
		return err
	}
	if lost != nil {
		warn(fmt.Sprintf("cannot preserve the owner, group and attributes of %s: %v", path, lost))
	}
	return disk.SyncFolder(filepath.Dir(path))
}

// overwriteFile writes content over an open file, which must be the file of old. The file is never empty in between.
// If the disk is full, overwriteFile restores the previous content, whose space is still allocated.
func overwriteFile(file *os.File, old fs.FileInfo, content []byte) error {
	if opened, err := file.Stat(); err != nil || !os.SameFile(opened, old) {
		return errors.Join(fmt.Errorf("another program replaced %s", file.Name()), err)
	}
	before, err := io.ReadAll(file)
	if err != nil {
		return err
	}
	write := func(text []byte) error {
		if _, err := file.WriteAt(text, 0); err != nil {
			return err
		}
		return errors.Join(file.Truncate(int64(len(text))), file.Sync())
	}
	if err := write(content); err != nil {
		return errors.Join(err, write(before))
	}
	return nil
}

// copyOwner gives a new file the owner and group of old. It sets them separately, because only root may set the owner.
func copyOwner(file *os.File, old fs.FileInfo) error {
	info, err := file.Stat()
	user, group, ok := disk.Owner(old)
	if err != nil || !ok {
		return err
	}
	ownUser, ownGroup, _ := disk.Owner(info)
	if group != ownGroup {
		err = file.Chown(-1, group)
	}
	if user != ownUser {
		err = errors.Join(err, file.Chown(user, -1))
	}
	return err
}
