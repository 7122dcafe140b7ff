package serfcmd

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// newTerminal opens a pseudo-terminal. Bytes written to keyboard arrive as input of terminal.
func newTerminal(t *testing.T) (terminal, keyboard *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		missing.Skipf(t, "no terminals here: %v", err)
	}
	t.Cleanup(func() { keyboard.Close() })
	check(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	check(t, err)
	terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(t, err)
	t.Cleanup(func() { terminal.Close() })
	return terminal, keyboard
}

// With --format, the commands members, info and query print Serf's output through the output wrapper.
func TestNoEscapeSequenceOfTheClusterReachesTheTerminal(t *testing.T) {
	terminal, screen := newTerminal(t)
	lines := bufio.NewReader(screen)
	for what, to := range map[string]io.Writer{"serf": terminal, "--format": &term.Output{Writer: terminal}} {
		_, err := io.WriteString(sanitizeIfTerminal(to), "load\x1b[2J\n")
		check(t, err)
		got, err := lines.ReadString('\n') // the kernel may deliver a line in parts
		check(t, err)
		if want := "load?[2J\r\n"; got != want {
			t.Errorf("%s: got %q, want %q", what, got, want)
		}
	}
}
