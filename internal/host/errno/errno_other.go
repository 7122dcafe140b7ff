//go:build !windows

package errno

import "syscall"

// The errors of sockets, for errors.Is.
const (
	AddrInUse        = syscall.EADDRINUSE
	AddrNotAvailable = syscall.EADDRNOTAVAIL
	BrokenPipe       = syscall.EPIPE
	ConnRefused      = syscall.ECONNREFUSED
	ConnReset        = syscall.ECONNRESET
	HostUnreachable  = syscall.EHOSTUNREACH
	NetUnreachable   = syscall.ENETUNREACH
)
