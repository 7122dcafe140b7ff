package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// maxUntrustedFile limits ReadUntrusted, in bytes, because a sparse file could exhaust the reader's memory.
const maxUntrustedFile = 64 << 20

// ErrNotRegular is returned if ReadUntrusted finds a symbolic link, a named pipe, a device or a folder.
var ErrNotRegular = errors.New("not a regular file")

// ReadUntrusted reads a regular file in a folder that a less privileged user can change.
//
// Threat L07: on Unix, it follows no symbolic link in the last part of path, and does not wait for a named pipe.
func ReadUntrusted(path string) ([]byte, error) {
	file, err := openNonblocking(path)
	if errors.Is(err, syscall.ELOOP) {
		return nil, &fs.PathError{Op: "read", Path: path, Err: ErrNotRegular}
	}
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, &fs.PathError{Op: "read", Path: path, Err: ErrNotRegular}
	}
	if info.Size() > maxUntrustedFile {
		return nil, &fs.PathError{Op: "read", Path: path, Err: syscall.EFBIG}
	}
	return io.ReadAll(io.LimitReader(file, info.Size()))
}

// IsSameFile reports whether two paths lead to the same file or folder. It returns false if a path is not accessible.
func IsSameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// ListMatching returns the sorted names in a folder that match a pattern of filepath.Match. A missing folder is empty.
// Unlike filepath.Glob, it reports an unreadable folder, and does not treat the folder's own path as a pattern.
func ListMatching(folder, pattern string) (names []string, _ error) {
	entries, err := os.ReadDir(folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range entries {
		isMatch, err := filepath.Match(pattern, entry.Name())
		if err != nil {
			return nil, err
		}
		if isMatch {
			names = append(names, entry.Name())
		}
	}
	return names, nil
}
