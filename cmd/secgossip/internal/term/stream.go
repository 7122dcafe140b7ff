package term

import (
	"io"
	"os"

	xterm "golang.org/x/term"
)

// Output wraps stdout and records the first write error, so that a command fails if its result is lost.
type Output struct {
	io.Writer
	Err error
}

// FileOf returns the file of a standard stream, if there is such a file.
func FileOf(stream any) (*os.File, bool) {
	if counted, ok := stream.(*Output); ok {
		stream = counted.Writer
	}
	file, ok := stream.(*os.File)
	return file, ok
}

// Write implements io.Writer.
func (o *Output) Write(p []byte) (int, error) {
	n, err := o.Writer.Write(p)
	if err != nil && o.Err == nil {
		o.Err = err
	}
	return n, err
}

// TerminalOf returns the file descriptor of a standard stream, and whether the stream is a terminal.
func TerminalOf(stream any) (fd int, ok bool) {
	file, ok := FileOf(stream)
	if !ok {
		return 0, false
	}
	fd = int(file.Fd())
	return fd, xterm.IsTerminal(fd)
}

// ColumnsOf returns the width of the terminal of a stream, or 0 if the stream is not a terminal.
func ColumnsOf(stream any) int {
	fd, ok := TerminalOf(stream)
	if !ok {
		return 0
	}
	columns, _, err := xterm.GetSize(fd)
	if err != nil {
		return 0
	}
	return columns
}
