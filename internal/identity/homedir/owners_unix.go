//go:build unix

package homedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/keyring"
)

// SetOwners changes owners and modes, so that the agent's unprivileged user can write its state and nothing
// else. That user becomes the owner of state/ and of the keyring files, and may traverse d. node/ stays owned
// by root, but is group-writable and sticky. The user can therefore replace the keyring, but not the keys or
// the certificate.
//
// The caller must hold Lock. SetOwners does not follow symbolic links.
func (d StateDir) SetOwners(uid, gid int) error {
	top, err := os.OpenRoot(string(d))
	if err != nil {
		return err
	}
	defer top.Close()
	err = errors.Join(
		allowTraversal(top, gid),
		chownFolder(top, "node", 0, gid, func(fs.FileMode) fs.FileMode { return 0o770 | fs.ModeSticky }),
		chownFiles(top, uid, gid, fileKeyring, fileKeyringPrevious),
	)
	if err != nil {
		return err
	}
	if err := top.Mkdir(dirState, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	_ = disk.SyncFolder(string(d)) // as in disk.MakeFolder
	if err := chownFolder(top, dirState, uid, gid, func(fs.FileMode) fs.FileMode { return 0o700 }); err != nil {
		return err
	}
	state, err := fs.ReadDir(top.FS(), dirState)
	if err != nil {
		return err
	}
	var names []string
	for _, entry := range state {
		if entry.Type().IsRegular() {
			names = append(names, filepath.Join(dirState, entry.Name()))
		}
	}
	return chownFiles(top, uid, gid, names...)
}

// allowTraversal gives the group gid execute permission on the top folder, unless all users already have it.
func allowTraversal(top *os.Root, gid int) error {
	if info, err := top.Stat("."); err != nil || info.Mode().Perm()&0o001 != 0 {
		return err
	}
	return chownFolder(top, ".", 0, gid, func(mode fs.FileMode) fs.FileMode { return mode | 0o010 })
}

// chownFolder sets the owner, group and mode of a folder.
func chownFolder(top *os.Root, name string, uid, gid int, mode func(fs.FileMode) fs.FileMode) error {
	folder, info, err := openNoFollow(top, name)
	if err != nil {
		return err
	}
	defer folder.Close()
	if !info.IsDir() {
		return fmt.Errorf("%q: %w: it is not a folder", name, keyring.ErrPermissions)
	}
	// Set the mode last, because chown can clear mode bits.
	return errors.Join(folder.Chown(uid, gid), folder.Chmod(mode(info.Mode().Perm())))
}

// chownFiles changes the owner of the named files, and ignores missing files. It refuses a file with several
// hard links, because that could be any file on the system.
func chownFiles(top *os.Root, uid, gid int, names ...string) error {
	for _, name := range names {
		file, info, err := openNoFollow(top, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if !info.Mode().IsRegular() || info.Sys().(*syscall.Stat_t).Nlink != 1 {
			err = fmt.Errorf("%q: %w: it is not a regular file with a single hard link", name, keyring.ErrPermissions)
		} else {
			err = file.Chown(uid, gid)
		}
		if err = errors.Join(err, file.Close()); err != nil {
			return err
		}
	}
	return nil
}

// openNoFollow opens a regular file or folder. It fails if name is a symbolic link, or is replaced while it
// is being opened.
func openNoFollow(top *os.Root, name string) (*os.File, fs.FileInfo, error) {
	named, err := top.Lstat(name)
	if err != nil {
		return nil, nil, err
	}
	if !named.IsDir() && !named.Mode().IsRegular() {
		return nil, nil, fmt.Errorf("%q: %w: it is neither a file nor a folder", name, keyring.ErrPermissions)
	}
	file, err := top.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil, err
	}
	info, err := file.Stat()
	if err == nil && !os.SameFile(named, info) {
		err = fmt.Errorf("%q: %w: it was replaced while it was being opened", name, keyring.ErrPermissions)
	}
	if err != nil {
		file.Close()
		return nil, nil, err
	}
	return file, info, nil
}
