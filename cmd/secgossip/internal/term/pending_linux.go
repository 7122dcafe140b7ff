package term

import (
	"io"

	"golang.org/x/sys/unix"
)

// HasInput reports whether a pipe or a file has unread bytes. It reads nothing.
func HasInput(r io.Reader) bool {
	file, isFile := FileOf(r)
	if _, isTerminal := TerminalOf(r); !isFile || isTerminal {
		return false
	}
	count, err := unix.IoctlGetUint32(int(file.Fd()), unix.TIOCINQ)
	return err == nil && count > 0
}
