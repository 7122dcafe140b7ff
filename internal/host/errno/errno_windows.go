package errno

import "golang.org/x/sys/windows"

// The errors of sockets, for errors.Is.
const (
	AddrInUse        = windows.WSAEADDRINUSE
	AddrNotAvailable = windows.WSAEADDRNOTAVAIL
	BrokenPipe       = windows.WSAECONNABORTED
	ConnRefused      = windows.WSAECONNREFUSED
	ConnReset        = windows.WSAECONNRESET
	HostUnreachable  = windows.WSAEHOSTUNREACH
	NetUnreachable   = windows.WSAENETUNREACH
)
