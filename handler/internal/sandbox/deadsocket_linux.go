package sandbox

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxWatchedSockets limits the descriptors that the agent holds for a run.
const maxWatchedSockets = 8

// addFDRequest is a struct seccomp_notif_addfd.
type addFDRequest struct {
	id                  uint64
	_, source, _, flags uint32
}

// giveDeadSocket answers socket(2) with one end of a stream pair whose other end is closed. The kernel never connects
// such a socket again.
func (l *listener) giveDeadSocket(c *call, kind RefusalKinds) *answer {
	flags := int(uint32(c.args[1]))
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|flags&unix.SOCK_NONBLOCK, 0)
	if err != nil {
		l.noteRefusal(kind, "")
		return failCall(unix.ENFILE)
	}
	unix.Close(pair[1])
	if l.spec.Permissions.Network {
		l.watchSocket(pair[0])
	} else {
		defer unix.Close(pair[0])
	}
	request := addFDRequest{id: c.id, source: uint32(pair[0]), flags: uint32(flags & unix.SOCK_CLOEXEC)}
	fd, errno := l.ioctl(unix.SECCOMP_IOCTL_NOTIF_ADDFD, unsafe.Pointer(&request))
	if errno != 0 {
		return failCall(errno)
	}
	return &answer{value: int64(fd)}
}

// watchSocket keeps a dead socket of a run that may use the network. The filter of such a run allows an address such as
// /run/app.sock, because it has the size of an internet address. Only the socket then shows that the run has used it.
func (l *listener) watchSocket(fd int) {
	// With this option, the kernel gives the socket a name when it executes connect(2). See unix(7).
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PASSCRED, 1) // an error only costs the report
	l.releaseSockets(maxWatchedSockets - 1)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watched = append(l.watched, fd)
}

// releaseSockets checks and closes the watched sockets, except for the latest keep. Only serve calls it.
func (l *listener) releaseSockets(keep int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	released := l.watched[:max(len(l.watched)-keep, 0)]
	l.checkSocketsLocked(released)
	for _, fd := range released {
		unix.Close(fd)
	}
	l.watched = l.watched[len(released):]
}

// checkSocketsLocked records a refusal if a watched socket has a name.
func (l *listener) checkSocketsLocked(sockets []int) {
	for _, fd := range sockets {
		address, _ := unix.Getsockname(fd) // the socket is open, so the call cannot fail
		if own, ok := address.(*unix.SockaddrUnix); ok && len(own.Name) > len("@") {
			l.refused.Kinds |= RefusedUnixSocket
		}
	}
}
