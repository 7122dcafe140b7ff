package sandbox

import (
	"encoding/binary"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// socketRefuser answers a program's calls for sockets of the internet, where it may not have any.
//
// Threat L08: a seccomp filter that refuses by itself leaves no trace, and the author of the program
// never hears that it needs the network. So the filter asks the agent (seccomp_unotify(2)), which refuses
// every time. The kernel refuses too, once nobody listens. Where the kernel cannot ask, the filter
// refuses by itself.
type socketRefuser struct {
	listener   *os.File
	hasRefused chan bool
}

// maxRefusals bounds the work that one run can make for the agent. After so many answers the
// kernel refuses alone.
const maxRefusals = 100

// answerRefusals answers until stopRefusing is called.
func answerRefusals(listener *os.File) *socketRefuser {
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

// stopRefusing stops the answers, and reports whether there were any. A nil r is allowed.
func (r *socketRefuser) stopRefusing() bool {
	if r == nil {
		return false
	}
	r.listener.Close() // It may be closed.
	return <-r.hasRefused
}

// The sizes of struct seccomp_notif, with room for what later kernels add, and of struct
// seccomp_notif_resp.
const (
	notifSize = 256
	respSize  = 24
)

// refuseNext waits for one call and refuses it. It returns false when the listener is closed.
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
				return false // Receiving would block for good.
			}
			_, _, errno = unix.Syscall(unix.SYS_IOCTL, fd, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&call)))
			if errno != 0 && errno != unix.EINTR && errno != unix.ENOENT { // ENOENT: the caller has gone.
				return true
			}
		}
		var answer [respSize]byte // id, value, error, flags
		copy(answer[:8], call[:8])
		refused := -int32(unix.EPERM)
		binary.NativeEndian.PutUint32(answer[16:], uint32(refused))
		_, _, _ = unix.Syscall(unix.SYS_IOCTL, fd, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&answer))) // The caller may have gone.
		ok = true
		return true
	})
	return ok && err == nil
}
