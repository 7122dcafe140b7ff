package main

import (
	"encoding/json"
	"fmt"
	"io"

	xterm "golang.org/x/term"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
)

// printResult prints v as JSON if --json is set, and otherwise calls text.
func (e *env) printResult(v any, text func(w io.Writer)) error {
	if !e.json {
		text(e.stdout)
		return nil
	}
	encoder := json.NewEncoder(e.stdout)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}

// printText prints a line of the text output. It prints nothing if --json is set.
func (e *env) printText(format string, args ...any) {
	if !e.json {
		fmt.Fprintf(e.stdout, format+"\n", args...)
	}
}

// printJSON prints v if --json is set. It is for commands that print their text with printText.
func (e *env) printJSON(v any) error { return e.printResult(v, func(io.Writer) {}) }

// printRecord prints one line of a stream: v if --json is set, and otherwise the result of text.
func (e *env) printRecord(v any, text func() string) error {
	if e.json {
		return json.NewEncoder(e.stdout).Encode(v)
	}
	_, err := fmt.Fprintln(e.stdout, text())
	return err
}

// warn prints a warning on stderr.
func (e *env) warn(text string, args ...any) {
	fmt.Fprintln(e.stderr, "secgossip: "+e.hint(text, args...))
}

// outputWidth returns the number of columns of the terminal at stdout, or 0 if stdout is not a terminal.
func (e *env) outputWidth() int {
	fd, ok := term.TerminalOf(e.stdout)
	if !ok {
		return 0
	}
	width, _, err := xterm.GetSize(fd)
	if err != nil {
		return 0
	}
	return width
}
