package runner

import (
	"context"
	"os"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// watchFolder calls changed after each change in the folder of handlers, until ctx ends. If inotify fails, the runner
// notices a change only at the next health report.
func watchFolder(ctx context.Context, home homedir.Home, changed func()) {
	fd, err := syscall.InotifyInit1(syscall.IN_CLOEXEC | syscall.IN_NONBLOCK)
	if err != nil {
		return
	}
	notices := os.NewFile(uintptr(fd), "inotify")
	defer notices.Close()
	defer context.AfterFunc(ctx, func() { _ = notices.SetReadDeadline(time.Now()) })()
	const entries = syscall.IN_CREATE | syscall.IN_DELETE | syscall.IN_MOVE
	_, _ = syscall.InotifyAddWatch(fd, string(home), entries)
	buffer := make([]byte, 4096)
	for err == nil {
		// The folder may be missing, or may have been created or replaced since the last inotify event.
		_, _ = syscall.InotifyAddWatch(fd, home.Handlers(), entries|syscall.IN_ATTRIB|syscall.IN_CLOSE_WRITE)
		changed()
		_, err = notices.Read(buffer)
	}
}
