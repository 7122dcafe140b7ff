package main

import (
	"os"
	"time"

	"golang.org/x/term"
)

// inputTerminal returns the file descriptor of stdin, and whether stdin is a terminal.
func (e *env) inputTerminal() (fd int, ok bool) {
	file, ok := e.stdin.(*os.File)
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
	if fd, ok := e.inputTerminal(); ok && e.hasAskedSecret {
		time.Sleep(pasteTime)
		discardInput(fd)
		e.hasAskedSecret = false
	}
}
