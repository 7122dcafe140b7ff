package sandbox

import (
	"encoding/binary"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/problem"
)

// processListWatch is an inotify descriptor that records whether a run lists its own /proc.
//
// In a PID namespace, ps and pgrep find no service of the host, and report no error. Refusing the list would not help,
// because `ps | wc -l` still prints a number. So the whole run fails.
type processListWatch int

// noWatch is the processListWatch of a run that may list processes.
const noWatch processListWatch = -1

// watchProcessList starts the watch if the run needs it. Without a PID namespace, the list of processes is true.
func watchProcessList(spec *spec) (processListWatch, error) {
	if !spec.ForbidProcessList || !spec.hasPIDNamespace() {
		return noWatch, nil
	}
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err == nil {
		_, err = unix.InotifyAddWatch(fd, "/proc", unix.IN_ACCESS)
	}
	if err != nil {
		return noWatch, problem.WithFix(fmt.Errorf("cannot watch /proc with inotify: %w", err),
			"raise the sysctls fs.inotify.max_user_instances and fs.inotify.max_user_watches, "+
				"or allow inotify in the filter of system calls")
	}
	return processListWatch(fd), nil
}

// hasSeenListing reports whether a process has listed /proc. It also returns true if the kernel has dropped events,
// which needs more than 16,384 reads of files such as /proc/stat.
func (w processListWatch) hasSeenListing() bool {
	if w == noWatch {
		return false
	}
	var buffer [4096]byte
	for {
		n, err := unix.Read(int(w), buffer[:])
		if err != nil {
			return err != unix.EAGAIN
		}
		for events := buffer[:n]; len(events) > 0; {
			// The last field of struct inotify_event is the length of the name that follows.
			nameLength := int(binary.NativeEndian.Uint32(events[unix.SizeofInotifyEvent-4:]))
			if nameLength == 0 { // the folder itself, or IN_Q_OVERFLOW
				return true
			}
			events = events[unix.SizeofInotifyEvent+nameLength:]
		}
	}
}
