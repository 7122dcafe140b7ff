package main

import (
	"time"

	"golang.org/x/term"
)

// terminalOf returns the file descriptor of a standard stream, and whether the stream is a terminal.
func terminalOf(stream any) (fd int, ok bool) {
	file, ok := fileOf(stream)
	if !ok {
		return 0, false
	}
	fd = int(file.Fd())
	return fd, term.IsTerminal(fd)
}

// pasteTime is how long to wait for the rest of a pasted text. It allows for a slow connection.
const pasteTime = 200 * time.Millisecond

// discardTypedInput discards unread terminal input if the command prompted for a secret. Otherwise the shell would
// run the rest of the secret as a command and store it in its history.
func (e *env) discardTypedInput() {
	if fd, ok := terminalOf(e.stdin); ok && e.hasAskedSecret {
		time.Sleep(pasteTime)
		discardInput(fd)
		e.hasAskedSecret = false
	}
}
