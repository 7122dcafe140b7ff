package confine

import (
	"io/fs"
	"slices"

	"golang.org/x/sys/unix"
)

// ListProcFolder returns the names in a folder of /proc. It avoids package os, because setting up its buffers
// and poller takes a new process longer than the read itself.
func ListProcFolder(path string) ([]string, error) {
	entries, err := readAll(path, unix.Getdents, nil)
	_, _, names := unix.ParseDirent(entries, -1, nil)
	return names, err
}

// readAll opens a file or folder, and appends the results of read to data until the end.
func readAll(path string, read func(fd int, into []byte) (int, error), data []byte) ([]byte, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	for {
		data = slices.Grow(data, 512) // enough for a folder entry with the longest name
		switch n, err := read(fd, data[len(data):cap(data)]); {
		case err != nil:
			return nil, &fs.PathError{Op: "read", Path: path, Err: err}
		case n == 0:
			return data, nil
		default:
			data = data[:len(data)+n]
		}
	}
}
