//go:build unix

package cli

import (
	"context"
	"os"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/host/systemd"
)

// UntilStdoutClosed returns a context that ends when the reader closes the pipe or socket at stdout. Without
// it, `secgossip stream | head -1` would run until the next event. So would a command that ssh started
// without a terminal, because sshd sends no signal. The journal is exempt, because it may restart.
func (e *Env) UntilStdoutClosed(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	out, ok := term.FileOf(e.Stdout)
	if !ok || systemd.IsJournal(out) {
		return ctx, cancel
	}
	info, err := out.Stat()
	if err != nil || info.Mode()&(os.ModeNamedPipe|os.ModeSocket) == 0 {
		return ctx, cancel
	}
	woken, wake, err := os.Pipe()
	if err != nil {
		return ctx, cancel // the command then notices a closed stdout at its next write
	}
	context.AfterFunc(ctx, func() { wake.Close() })
	go func() {
		defer woken.Close()
		defer cancel()
		// Without events, poll reports only hangups and errors.
		waitFor := []unix.PollFd{{Fd: int32(out.Fd())}, {Fd: int32(woken.Fd())}}
		for {
			if _, err := unix.Poll(waitFor, -1); err != unix.EINTR {
				return
			}
		}
	}()
	return ctx, cancel
}
