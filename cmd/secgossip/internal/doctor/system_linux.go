package doctor

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/problem"
)

// readFreeSpace returns the free bytes and inodes of a folder's file system. It excludes the space reserved for
// root, because the agent writes as another user.
func readFreeSpace(folder string) (free, files uint64, ok bool) {
	var fs unix.Statfs_t
	if unix.Statfs(folder, &fs) != nil {
		return 0, 0, false
	}
	files = fs.Ffree
	if fs.Files == 0 { // this file system does not limit inodes
		files = 1
	}
	return fs.Bavail * uint64(fs.Bsize), files, true
}

// clockNote returns a note if the kernel reports that the clock is not synchronized.
func clockNote() []Finding {
	var timex unix.Timex
	if state, err := unix.Adjtimex(&timex); err != nil ||
		state != unix.TIME_ERROR && timex.Status&unix.STA_UNSYNC == 0 {
		return nil
	}
	return []Finding{NewFinding(Clock, problem.ClockUnsynchronized.New())}
}

// ownerOf returns the uid of a file's owner.
func ownerOf(info fs.FileInfo) string { return fmt.Sprint(info.Sys().(*syscall.Stat_t).Uid) }

// System returns the kernel version, the architecture and the distribution.
func System() string {
	var name unix.Utsname
	_ = unix.Uname(&name) // cannot fail with a valid pointer
	text := fmt.Sprintf("Linux %s %s", unix.ByteSliceToString(name.Release[:]), unix.ByteSliceToString(name.Machine[:]))
	release, _ := os.ReadFile("/etc/os-release") // a container image may lack this file
	for line := range strings.Lines(string(release)) {
		if pretty, ok := strings.CutPrefix(line, "PRETTY_NAME="); ok {
			text += ", " + strings.Trim(strings.TrimSpace(pretty), `"`)
		}
	}
	return text
}
