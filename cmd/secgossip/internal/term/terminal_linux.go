package term

import "golang.org/x/sys/unix"

// DiscardInput discards the unread input of a terminal. It ignores errors.
func DiscardInput(fd int) { _ = unix.IoctlSetInt(fd, unix.TCFLSH, unix.TCIFLUSH) }

// EnableEscapes does nothing, because all terminals of this platform interpret escape sequences.
func EnableEscapes() {}
