package sandbox

import (
	"encoding/binary"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// socketRefuser refuses the internet sockets of a program without network access, and records that the
// program tried.
//
// Threat L08: a plain seccomp refusal leaves no trace, so the author of the program would not learn that it
// needs the network. The filter therefore notifies the agent (seccomp_unotify(2)), which always refuses.
// After the listener is closed, the kernel refuses by itself. Without notification support, the filter
// refuses directly.
type socketRefuser struct {
	listener   *os.File
	hasRefused chan bool
}

// maxRefusals limits the work that one run can cause for the agent. After this many refusals, the agent
// closes the listener and the kernel refuses by itself.
const maxRefusals = 100

// startSocketRefuser refuses the calls on listener in a goroutine, until stopRefusing is called.
func startSocketRefuser(listener *os.File) *socketRefuser {
	r := &socketRefuser{listener, make(chan bool, 1)}
	go func() {
		answered := 0
		for answered < maxRefusals && refuseNext(listener) {
			answered++
		}
		listener.Close()
		r.hasRefused <- answered > 0
	}()
	return r
}

// stopRefusing stops the goroutine and reports whether it refused any call. r may be nil.
func (r *socketRefuser) stopRefusing() bool {
	if r == nil {
		return false
	}
	r.listener.Close() // it may already be closed
	return <-r.hasRefused
}

// These are the sizes of struct seccomp_notif, with space for future fields, and of struct seccomp_notif_resp.
const (
	notifSize = 256
	respSize  = 24
)

// refuseNext waits for one system call on the seccomp listener and refuses it. It returns false if the listener is
// closed or fails.
func refuseNext(listener *os.File) (ok bool) {
	conn, err := listener.SyscallConn()
	if err != nil {
		return false
	}
	err = conn.Read(func(fd uintptr) bool {
		var call [notifSize]byte
		for errno := unix.EINTR; errno != 0; {
			ready := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
			if _, err := poll(ready, 0); err != nil || ready[0].Revents&unix.POLLIN == 0 {
				return false // the ioctl would block forever
			}
			_, _, errno = unix.Syscall(unix.SYS_IOCTL, fd,
				unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&call)))
			if errno != 0 && errno != unix.EINTR && errno != unix.ENOENT { // ENOENT means that the caller has exited
				return true
			}
		}
		var answer [respSize]byte // fields: id, value, error, flags
		copy(answer[:8], call[:8])
		refused := -int32(unix.EPERM)
		binary.NativeEndian.PutUint32(answer[16:], uint32(refused))
		// The caller may have exited.
		_, _, _ = unix.Syscall(unix.SYS_IOCTL, fd, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&answer)))
		ok = true
		return true
	})
	return ok && err == nil
}
