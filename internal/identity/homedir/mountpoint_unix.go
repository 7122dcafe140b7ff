//go:build unix

package homedir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// isMountPoint reports whether another file system is mounted at path, which need not exist.
func isMountPoint(path string) (bool, error) {
	var devices [2]uint64
	for i, p := range []string{path, filepath.Dir(path)} {
		info, err := os.Stat(p)
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		devices[i] = uint64(info.Sys().(*syscall.Stat_t).Dev)
	}
	return devices[0] != devices[1], nil
}
