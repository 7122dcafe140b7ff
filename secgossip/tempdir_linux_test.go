package secgossip

import (
	"os"

	"golang.org/x/sys/unix"
)

// keepFilesInMemory moves the temporary folders to /dev/shm, where a sync costs nothing. It changes nothing if the
// user has set TMPDIR, or if /dev/shm is as small as in a container.
func keepFilesInMemory() {
	const folder, neededBytes = "/dev/shm", 1 << 30
	var stat unix.Statfs_t
	if os.Getenv("TMPDIR") != "" || unix.Access(folder, unix.W_OK) != nil || unix.Statfs(folder, &stat) != nil {
		return
	}
	if stat.Bavail*uint64(stat.Bsize) >= neededBytes {
		os.Setenv("TMPDIR", folder)
	}
}
