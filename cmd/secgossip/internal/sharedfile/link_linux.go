package sharedfile

import (
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// ReadLink returns the target and the status of a symbolic link.
//
// Threat L07: both results come from one descriptor, because the owner of the folder can exchange links at any time.
func ReadLink(path string) (string, fs.FileInfo, error) {
	link, err := os.OpenFile(path, unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return "", nil, err
	}
	defer link.Close()
	target := make([]byte, unix.PathMax)
	size, err := unix.Readlinkat(int(link.Fd()), "", target)
	if err != nil {
		return "", nil, &fs.PathError{Op: "readlink", Path: path, Err: err}
	}
	info, err := link.Stat()
	return string(target[:size]), info, err
}
