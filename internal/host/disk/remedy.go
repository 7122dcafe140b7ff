package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/secgossip/secgossip/internal/shell"
)

// SuggestWriteFix returns a hint on how to fix a write error. For ENOSPC it distinguishes a lack of space from a lack
// of inodes.
func SuggestWriteFix(err error) string {
	folder := folderOf(err)
	switch {
	case errors.Is(err, syscall.ENOSPC) && isOutOfInodes(folder):
		return "delete files there: the disk has room for data, but none for more files, as `df -i " +
			shell.Quote(folder) + "` shows"
	case errors.Is(err, syscall.ENOSPC):
		return "free disk space there: `df -h " + shell.Quote(folder) + "` shows how much is left"
	case errors.Is(err, syscall.EDQUOT):
		return "delete files there, or raise the quota of the agent's user"
	case errors.Is(err, syscall.EROFS):
		return "make the file system writable: `mount -o remount,rw`, or another volume for a container; after an error of the disk the kernel has made it read-only, as `dmesg` shows"
	case errors.Is(err, fs.ErrPermission):
		return "restart the agent as root, which gives its files to the right user"
	}
	return "fix the cause that the error names"
}

// folderOf returns the folder of the path in err, or "." if err contains no path.
func folderOf(err error) string {
	if link, ok := errors.AsType[*os.LinkError](err); ok {
		return filepath.Dir(link.New)
	}
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return filepath.Dir(path.Path)
	}
	return "."
}
