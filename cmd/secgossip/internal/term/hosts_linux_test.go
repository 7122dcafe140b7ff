package term

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// showOnTerminal returns the text that write sends to a pseudo-terminal. The text must fit the terminal's buffer.
func showOnTerminal(t *testing.T, write func(io.Writer)) string {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		missing.Skipf(t, "no terminals here: %v", err)
	}
	defer screen.Close()
	if err := unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(screen.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	write(&Output{Writer: terminal})
	terminal.Close()
	text, _ := io.ReadAll(screen) // a closed terminal causes EIO instead of EOF
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

func TestOnlyATerminalOmitsTheHostsThatAreDone(t *testing.T) {
	writeTable := func(hosts int) func(io.Writer) {
		rows := TableOf([]string{"NODE", "STATE"}, nameHosts(hosts), func(name string) []string {
			return []string{name, "done"}
		})
		rows[3][1], rows[5][1] = "failed", "no handler"
		return func(w io.Writer) { WriteHostTable(w, rows, func(i int) bool { return i != 2 }) }
	}
	const want = "NODE   STATE\nweb-2  failed\n19 hosts: done\nweb-4: no handler\n"
	if got := showOnTerminal(t, writeTable(21)); got != want {
		t.Errorf("21 hosts on a terminal: got %q, want %q", got, want)
	}
	if got := showOnTerminal(t, writeTable(20)); strings.Count(got, "web-") != 20 {
		t.Errorf("20 hosts on a terminal: got %q, want all hosts", got)
	}
	var pipe strings.Builder
	writeTable(21)(&pipe)
	if got := pipe.String(); strings.Count(got, "web-") != 21 {
		t.Errorf("21 hosts in a pipe: got %q, want all hosts", got)
	}
}
