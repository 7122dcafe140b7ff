package secgossip

import (
	"os"
	"syscall"
)

// keepFilesInMemory moves the temporary folders to /dev/shm, where a sync costs nothing. It changes nothing if the
// user has set TMPDIR, or if /dev/shm is as small as in a container.
func keepFilesInMemory() {
	const folder, neededBytes, writable = "/dev/shm", 1 << 30, 2
	var stat syscall.Statfs_t
	if os.Getenv("TMPDIR") != "" || syscall.Access(folder, writable) != nil || syscall.Statfs(folder, &stat) != nil {
		return
	}
	if stat.Bavail*uint64(stat.Bsize) >= neededBytes {
		os.Setenv("TMPDIR", folder)
	}
}
