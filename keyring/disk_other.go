//go:build !unix

package keyring

import (
	"fmt"
	"io/fs"
	"os"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/problem"
)

// openNoFollow opens path for reading if it is a regular file. This system has no Unix owners and modes, so
// openNoFollow checks the access list of the file.
func openNoFollow(path string) (*os.File, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return nil, err
	}
	if err := checkSecret(path, info.Mode(), -1, -1); err != nil {
		return nil, err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	fix, err := disk.SuggestPrivateFix(file)
	if fix != "" {
		err = problem.WithCommand(fmt.Errorf("%w: its access list gives others access", ErrPermissions), fix)
	}
	if err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

func ownerOf(fs.FileInfo) int { return -1 }

// isDelegatedTo returns false, because this system has no Unix users.
func isDelegatedTo(string, int) bool { return false }
