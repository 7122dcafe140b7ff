package sandbox

import (
	"os"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// listener answers the system calls that the filter of a run passes to the agent (seccomp_unotify(2)), and records the
// refusals. After it is closed, the kernel refuses these calls by itself.
//
// Threat L08: a run never gets a forbidden socket. It gets a dead socket, which can reach nothing, and reveals its
// target in a later call. The listener reads that target only to choose an error and a report. A program that changes
// its memory meanwhile can hide its own refusal, but gains no access.
type listener struct {
	file    *os.File
	spec    *spec
	killRun func()

	mu      sync.Mutex
	refused Refusals
	watched []int // descriptors of the latest dead sockets, see watchSocket
}

// call is a struct seccomp_notif.
type call struct {
	id              uint64
	thread, _       uint32
	number, _, _, _ uint32
	args            [6]uint64
}

// answer is a struct seccomp_notif_resp.
type answer struct {
	id    uint64
	value int64
	errno int32 // negative
	flags uint32
}

// continueCall lets the kernel execute the call.
func continueCall() *answer { return &answer{flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE} }

func failCall(errno unix.Errno) *answer { return &answer{errno: -int32(errno)} }

// answerCalls answers calls until stopAnswering is called.
func (l *listener) answerCalls() {
	defer l.file.Close()
	defer l.releaseSockets(0)
	for c, ok := l.receive(); ok; c, ok = l.receive() {
		if a := l.answerCall(&c); a != nil {
			a.id = c.id
			_, _ = l.ioctl(unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(a)) // the caller may have exited
		}
	}
}

// stopAnswering closes the listener. l may be nil.
func (l *listener) stopAnswering() {
	if l != nil {
		l.file.Close()
	}
}

// readRefusals returns the refusals so far, including each call that has returned to the program. l may be nil.
func (l *listener) readRefusals() Refusals {
	if l == nil {
		return Refusals{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkSocketsLocked(l.watched)
	return l.refused
}

// noteRefusal records a refusal. address is empty if it is unknown.
func (l *listener) noteRefusal(kind RefusalKinds, address string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refused.Kinds |= kind
	if l.refused.Address == "" {
		l.refused.Address = address
	}
}

// receive waits for the next call. ok is false if the listener is closed or fails.
func (l *listener) receive() (c call, ok bool) {
	conn, err := l.file.SyscallConn()
	if err != nil {
		return c, false
	}
	for awaitCall(conn, pollListener) { // without a waiting call, the ioctl would block forever
		_, errno := l.ioctlOnce(unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&c))
		// ENOENT means that the caller has exited or was interrupted.
		if errno != unix.EINTR && errno != unix.ENOENT {
			return c, errno == 0
		}
	}
	return c, false
}

// listenerPollTime limits a wait that the closing of the listener cannot interrupt.
const listenerPollTime = 10 * time.Millisecond

// awaitCall waits until the listener has a call. It returns false if the listener is closed.
//
// The kernel reports POLLERR if a signal has interrupted its wait for the listener's lock. A call may be waiting then,
// and no other wakeup follows. If Go's poller has received that error, Read fails until the next call.
func awaitCall(conn syscall.RawConn, pollEvents func(fd uintptr, timeout time.Duration) int16) bool {
	var events int16
	for events&unix.POLLIN == 0 {
		err := conn.Read(func(fd uintptr) bool {
			events = pollEvents(fd, 0)
			return events&(unix.POLLIN|unix.POLLERR) != 0
		})
		if err != nil && conn.Control(func(fd uintptr) { events = pollEvents(fd, listenerPollTime) }) != nil {
			return false
		}
	}
	return true
}

// pollListener returns the events of the listener.
func pollListener(fd uintptr, timeout time.Duration) int16 {
	ready := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	_, _ = poll(ready, timeout) // an error leaves no event
	return ready[0].Revents
}

// ioctl calls ioctlOnce until no signal interrupts it. The signal was for the agent, so the caller is still waiting.
func (l *listener) ioctl(request uintptr, data unsafe.Pointer) (result uintptr, errno unix.Errno) {
	return retryAfterSignal(func() (uintptr, unix.Errno) { return l.ioctlOnce(request, data) })
}

func retryAfterSignal(attempt func() (uintptr, unix.Errno)) (uintptr, unix.Errno) {
	for {
		if result, errno := attempt(); errno != unix.EINTR {
			return result, errno
		}
	}
}

func (l *listener) ioctlOnce(request uintptr, data unsafe.Pointer) (result uintptr, errno unix.Errno) {
	conn, err := l.file.SyscallConn()
	if err != nil {
		return 0, unix.EBADF
	}
	err = conn.Control(func(fd uintptr) { result, _, errno = unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(data)) })
	if err != nil {
		return 0, unix.EBADF
	}
	return result, errno
}
