package homedir

import (
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/secgossip/secgossip/internal/host/procfs"
)

// LockedBy returns the ID of the process that holds the lock of this home, according to /proc/locks. It
// returns "" if the home is not locked or the process is in another container.
func (h Home) LockedBy() string {
	const path = 0x200000 // O_PATH, because the folder may not be readable
	folder, err := os.OpenFile(string(h), path, 0)
	if err != nil {
		return ""
	}
	defer folder.Close()
	info, err := folder.Stat()
	if err != nil {
		return ""
	}
	device, inode := deviceOf(folder), fmt.Sprintf(":%d", info.Sys().(*syscall.Stat_t).Ino)
	locks, err := os.ReadFile("/proc/locks")
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(locks)) {
		// Line format: "1: FLOCK ADVISORY WRITE pid major:minor:inode start end"
		fields := strings.Fields(line)
		if len(fields) <= 5 || fields[1] != "FLOCK" || fields[4] == "0" {
			continue
		}
		if fields[5] == device+inode || device == "" && strings.HasSuffix(fields[5], inode) {
			return fields[4]
		}
	}
	return ""
}

// deviceOf returns the device of a file in the format of /proc/locks, or "" if it is unknown. It does not use
// stat(2), which reports a different device for Btrfs subvolumes.
func deviceOf(file *os.File) string {
	fdinfo, _ := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", file.Fd()))
	_, id, _ := strings.Cut(string(fdinfo), "mnt_id:")
	id, _, _ = strings.Cut(strings.TrimSpace(id), "\n")
	mounts, _ := procfs.ReadMounts("/proc/self")
	for _, mount := range mounts {
		var major, minor uint32
		if _, err := fmt.Sscanf(mount.Device, "%d:%d", &major, &minor); err == nil && mount.ID == id {
			return fmt.Sprintf("%02x:%02x", major, minor)
		}
	}
	return ""
}
