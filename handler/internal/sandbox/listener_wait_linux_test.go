package sandbox

import (
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// scriptedConn is a listener whose poller never wakes up. It is closed after its last event.
type scriptedConn struct {
	syscall.RawConn
	events  []int16
	readErr error
}

func (c *scriptedConn) pollEvents(uintptr, time.Duration) int16 {
	next := c.events[0]
	c.events = c.events[1:]
	return next
}

func (c *scriptedConn) Read(isDone func(uintptr) bool) error {
	if c.readErr != nil {
		return c.readErr
	}
	if len(c.events) == 0 || !isDone(0) {
		c.events = nil
		return os.ErrClosed
	}
	return nil
}

func (c *scriptedConn) Control(use func(uintptr)) error {
	if len(c.events) == 0 {
		return os.ErrClosed
	}
	use(0)
	return nil
}

func TestSignalHidesNoWaitingCall(t *testing.T) {
	notPollable := errors.New("not pollable")
	for name, row := range map[string]struct {
		conn     scriptedConn
		expected bool
	}{
		"interrupted poll":   {scriptedConn{events: []int16{unix.POLLERR, unix.POLLERR, unix.POLLIN}}, true},
		"interrupted poller": {scriptedConn{events: []int16{0, unix.POLLIN}, readErr: notPollable}, true},
		"no call":            {scriptedConn{events: []int16{unix.POLLERR, 0}}, false},
		"closed":             {scriptedConn{readErr: os.ErrClosed}, false},
	} {
		if got := awaitCall(&row.conn, row.conn.pollEvents); got != row.expected {
			t.Errorf("%s: got a call: %t, expected %t", name, got, row.expected)
		}
	}
}

func TestInterruptedAnswerIsSentAgain(t *testing.T) {
	errs := []unix.Errno{unix.EINTR, unix.EINTR, unix.ENOENT, 0}
	_, got := retryAfterSignal(func() (uintptr, unix.Errno) {
		next := errs[0]
		errs = errs[1:]
		return 0, next
	})
	if got != unix.ENOENT {
		t.Errorf("got %v, expected the first error other than EINTR", got)
	}
}
