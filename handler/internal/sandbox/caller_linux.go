package sandbox

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// This file reads the address in a system call of a run, and looks for the socket at that address.

// address is the address of a socket. At most one field is set.
type address struct {
	internet netip.AddrPort
	path     string // path of a Unix socket, or "@" and its abstract name
}

// readAddress returns the address of size bytes at pointer in the caller's memory.
func (l *listener) readAddress(c *call, pointer uint64, size uint32) (address, error) {
	raw := make([]byte, min(size, unix.SizeofSockaddrUnix))
	if err := l.readMemory(c, pointer, raw); err != nil {
		return address{}, err
	}
	return parseAddress(raw), nil
}

// readMessageAddress returns the address in a struct msghdr in the caller's memory.
func (l *listener) readMessageAddress(c *call, pointer uint64) (address, error) {
	header := make([]byte, 12) // msg_name and msg_namelen
	if err := l.readMemory(c, pointer, header); err != nil {
		return address{}, err
	}
	name := binary.NativeEndian.Uint64(header)
	if name == 0 {
		return address{}, nil
	}
	return l.readAddress(c, name, binary.NativeEndian.Uint32(header[8:]))
}

// parseAddress parses a struct sockaddr. It returns the zero value for other families, and for a short address.
func parseAddress(raw []byte) address {
	if len(raw) <= 2 {
		return address{}
	}
	family, rest := binary.NativeEndian.Uint16(raw), raw[2:]
	withPort := func(ip netip.Addr) address {
		return address{internet: netip.AddrPortFrom(ip, binary.BigEndian.Uint16(rest))}
	}
	switch {
	case family == unix.AF_INET && len(rest) >= 6:
		return withPort(netip.AddrFrom4([4]byte(rest[2:])))
	case family == unix.AF_INET6 && len(rest) >= 22:
		return withPort(netip.AddrFrom16([16]byte(rest[6:])))
	case family == unix.AF_UNIX && rest[0] == 0:
		return address{path: strings.ReplaceAll(string(rest), "\x00", "@")} // as in /proc/net/unix
	case family == unix.AF_UNIX:
		return address{path: unix.ByteSliceToString(rest)}
	}
	return address{}
}

// readMemory fills data from the caller's memory. Without a user namespace, root needs the ids of the run for that,
// because its unit drops CAP_SYS_PTRACE.
func (l *listener) readMemory(c *call, pointer uint64, data []byte) error {
	if l.spec.Namespaces["user"] == "" {
		defer l.takeIDsOfRun()()
	}
	fd, err := unix.Open(fmt.Sprintf("/proc/%d/mem", c.thread), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	_, err = unix.Pread(fd, data, int64(pointer))
	return err
}

// checkAbsence returns the error that the caller would get outside the sandbox if no socket has this path. Otherwise it
// returns 0. It looks with the ids of the run, so that the answer reveals nothing about closed folders.
func (l *listener) checkAbsence(c *call, path string) unix.Errno {
	if strings.HasPrefix(path, "@") {
		sockets, err := os.ReadFile("/proc/net/unix")
		if err == nil && !strings.Contains(string(sockets), " "+path+"\n") {
			return unix.ECONNREFUSED
		}
		return 0
	}
	if !strings.HasPrefix(path, "/") {
		path = fmt.Sprintf("/proc/%d/cwd/%s", c.thread, path)
	}
	defer l.takeIDsOfRun()()
	if errors.Is(unix.Stat(path, new(unix.Stat_t)), unix.ENOENT) {
		return unix.ENOENT
	}
	return 0
}

// takeIDsOfRun gives this goroutine the file system ids of the run, until it calls restore.
func (l *listener) takeIDsOfRun() (restore func()) {
	if !l.spec.IsOtherUser {
		return func() {}
	}
	runtime.LockOSThread()
	// These calls report no error, see setfsuid(2).
	_ = unix.Setfsgid(l.spec.GID)
	_ = unix.Setfsuid(l.spec.UID)
	return func() {
		_ = unix.Setfsuid(os.Geteuid())
		_ = unix.Setfsgid(os.Getegid())
		_ = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) // a change of ids sets this flag to fs.suid_dumpable
		runtime.UnlockOSThread()
	}
}
