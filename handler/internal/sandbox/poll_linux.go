package sandbox

import (
	"time"

	"golang.org/x/sys/unix"
)

// poll calls poll(2) and retries after EINTR, because the Go runtime may signal its own threads at any time.
func poll(events []unix.PollFd, timeout time.Duration) (ready int, err error) {
	for end := time.Now().Add(timeout); ; {
		ready, err = unix.Poll(events, int(max(time.Until(end), 0).Milliseconds()))
		if err != unix.EINTR {
			return ready, err
		}
	}
}
