package main

import "golang.org/x/sys/unix"

// discardInput discards the unread input of a terminal. It ignores errors.
func discardInput(fd int) { _ = unix.IoctlSetInt(fd, unix.TCFLSH, unix.TCIFLUSH) }

// enableEscapes does nothing, because all terminals of this platform interpret escape sequences.
func enableEscapes() {}
