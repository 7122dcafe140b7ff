package via

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/prompt"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// openTerminal opens a pseudo-terminal. Bytes written to keyboard arrive as input of terminal.
func openTerminal(t *testing.T) (terminal, keyboard *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		missing.Skipf(t, "no terminals here: %v", err)
	}
	t.Cleanup(func() { keyboard.Close() })
	if err := unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { terminal.Close() })
	return terminal, keyboard
}

// sudoUser is a screen that calls a function for each question for a sudo password.
type sudoUser func()

func (u sudoUser) Write(text []byte) (int, error) {
	if strings.HasPrefix(string(text), "[sudo] password") {
		u()
	}
	return len(text), nil
}

func TestEarlierInputIsNoSudoPassword(t *testing.T) {
	terminal, keyboard := openTerminal(t)
	fmt.Fprintln(keyboard, "root passphrase")
	// The echo shows that the terminal has received the line.
	if _, err := io.ReadFull(keyboard, make([]byte, len("root passphrase\r\n"))); err != nil {
		t.Fatal(err)
	}
	sent, user := new(sentText), sudoUser(func() { fmt.Fprintln(keyboard, "sudo password") })
	dialog := &sudoDialog{
		ctx: t.Context(), host: &Host{input: sent, output: &hostOutput{writer: user}},
		prompter: &prompt.Prompter{Stdin: terminal, Stderr: user},
	}
	fmt.Fprint(dialog, "[secgossip sudo dana]")
	if got, want := sent.String(), "sudo password\n"; got != want {
		t.Errorf("the host has received %q (%v), want %q", got, dialog.err, want)
	}
}

func TestLoginWaitsForAnOpenSudoQuestion(t *testing.T) {
	terminal, keyboard := openTerminal(t)
	asked, finished := make(chan struct{}), make(chan struct{})
	sent, user := new(sentText), sudoUser(func() { close(asked) })
	dialog := &sudoDialog{
		ctx: t.Context(), host: &Host{input: sent, output: &hostOutput{writer: user}},
		prompter: &prompt.Prompter{Stdin: terminal, Stderr: user},
	}
	go fmt.Fprint(dialog, "[secgossip sudo dana]")
	<-asked
	go func() {
		dialog.finish()
		close(finished)
	}()
	for !dialog.isOver.Load() {
		runtime.Gosched()
	}
	select {
	case <-finished:
		t.Error("the login has finished, want a wait for the answer")
	case <-time.After(20 * time.Millisecond):
	}
	fmt.Fprintln(keyboard, "late password")
	<-finished
	if sent.Len() > 0 {
		t.Errorf("the host has received %q after its greeting, want nothing", sent)
	}
}
