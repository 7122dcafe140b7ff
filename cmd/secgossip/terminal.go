package main

import (
	"os"
	"time"

	"golang.org/x/term"
)

// inputTerminal returns the descriptor of the terminal that stdin is, if it is one.
func (e *env) inputTerminal() (fd int, ok bool) {
	file, ok := e.stdin.(*os.File)
	if !ok {
		return 0, false
	}
	fd = int(file.Fd())
	return fd, term.IsTerminal(fd)
}

// pasteTime is how long the rest of a pasted text takes to arrive, also over a slow connection.
const pasteTime = 200 * time.Millisecond

// discardTyped drops what was typed and not read, if a secret was asked for at the terminal. The shell
// would take the rest of a secret for a command, and write it to its history.
func (e *env) discardTyped() {
	if fd, ok := e.inputTerminal(); ok && e.hasAskedSecret {
		time.Sleep(pasteTime)
		discardInput(fd)
		e.hasAskedSecret = false
	}
}
