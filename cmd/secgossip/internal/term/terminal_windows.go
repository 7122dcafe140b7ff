package term

import "golang.org/x/sys/windows"

// DiscardInput discards the unread input of a console. It ignores errors.
func DiscardInput(fd int) { _ = windows.FlushConsoleInputBuffer(windows.Handle(fd)) }

// EnableEscapes makes the console interpret the escape sequences that redraw tables. It ignores errors.
func EnableEscapes() {
	for _, stream := range []windows.Handle{windows.Stdout, windows.Stderr} {
		var mode uint32
		if windows.GetConsoleMode(stream, &mode) == nil {
			_ = windows.SetConsoleMode(stream, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING)
		}
	}
}
