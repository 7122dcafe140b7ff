//go:build unix

package keyring

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// openNoFollow opens path for reading. It rejects a symbolic link as the last element, except a link of a
// Kubernetes volume. It does not block if path is a pipe.
func openNoFollow(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	// The error for a symbolic link differs between systems (ELOOP, EMLINK, EFTYPE), so check with Lstat.
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		if info, statErr := os.Lstat(path); statErr == nil && info.Mode()&fs.ModeSymlink != 0 {
			if real, ok := resolveVolumeLink(path, info); ok {
				return os.OpenFile(real, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
			}
			return nil, fmt.Errorf("%w: it is a symbolic link; specify the file it points to", ErrPermissions)
		}
	}
	return file, err
}

// resolveVolumeLink returns the target of a link in a Kubernetes volume. The link must belong to root, point
// into ..data, and be in a root-owned directory where no other user can replace it.
func resolveVolumeLink(path string, link fs.FileInfo) (real string, ok bool) {
	target, err := os.Readlink(path)
	folder, folderErr := os.Stat(filepath.Dir(path))
	if err != nil || folderErr != nil || !strings.HasPrefix(target, "..data/") ||
		ownerOf(link) != 0 || ownerOf(folder) != 0 ||
		folder.Mode().Perm()&0o022 != 0 && folder.Mode()&fs.ModeSticky == 0 {
		return "", false
	}
	real, err = filepath.EvalSymlinks(path)
	return real, err == nil
}

// ownerOf returns the user id that owns a file.
func ownerOf(info fs.FileInfo) int {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(stat.Uid)
	}
	return -1 // unknown owner, which checkSecret rejects
}

// isDelegatedTo reports whether root has given owner write access to the directory of path. The directory
// must belong to root and have mode 1770 or a stricter mode. The file must belong to owner and to the directory's
// group. Because of the sticky bit, a user can replace only its own files there.
func isDelegatedTo(path string, owner int) bool {
	folder, err := os.Lstat(filepath.Dir(path))
	if err != nil || !folder.IsDir() || ownerOf(folder) != 0 || folder.Mode()&0o007 != 0 {
		return false
	}
	if folder.Mode()&0o020 != 0 && folder.Mode()&fs.ModeSticky == 0 {
		return false
	}
	file, err := os.Lstat(path)
	if err != nil || ownerOf(file) != owner {
		return false
	}
	return groupOf(file) == groupOf(folder) && groupOf(folder) > 0
}

func groupOf(info fs.FileInfo) int {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(stat.Gid)
	}
	return -1
}
