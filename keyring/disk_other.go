//go:build !unix

package keyring

import (
	"io/fs"
	"os"
)

// openNoFollow opens path for reading if it is a regular file. This system has no Unix owners and modes, so
// the ACL of the directory must protect the file.

func openNoFollow(path string) (*os.File, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return nil, err
	}
	if err := checkSecret(path, info.Mode(), -1, -1); err != nil {
		return nil, err
	}
	return os.Open(path)
}

func ownerOf(fs.FileInfo) int { return -1 }

// isDelegatedTo returns false, because this system has no Unix users.
func isDelegatedTo(string, int) bool { return false }
