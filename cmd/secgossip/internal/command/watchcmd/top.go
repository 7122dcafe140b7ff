package watchcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	xterm "golang.org/x/term"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/console"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/limit/retry"
)

// NewTopCmd returns the command `top`.
func NewTopCmd(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "top",
		Short: "Watch hosts, the gossip key and events on one screen",
		Example: `  # Watch the cluster until you press q
  secgossip top`,
		RunE: withSocketSession(e, func(cmd *cobra.Command, s *session.Session) error {
			w := cluster.NewWatcher(s)
			if err := w.AskStatus(cmd.Context()); err != nil {
				return s.ExplainCallError(err)
			}
			in, hasKeyboard := term.TerminalOf(e.Stdin)
			out, hasScreen := term.TerminalOf(e.Stdout)
			if !hasKeyboard || !hasScreen || e.JSON {
				return printTop(cmd.Context(), e, s, w)
			}
			ctx, stop := cli.UntilSignal(cmd.Context())
			defer stop()
			return showTop(ctx, e, w, in, out)
		}),
	}
}

// printTop prints the present state once. If the client may not read the members or the key, it returns the agent's
// refusal and prints no JSON. A script thus never takes a partial state for the whole state.
func printTop(ctx context.Context, e *cli.Env, s *session.Session, w *cluster.Watcher) error {
	var refusal error
	if first := w.Snapshot(); first.MembersNote != "" || first.KeysNote != "" {
		_, _, err := cluster.ReadHealth(ctx, s)
		refusal = s.ExplainCallError(err)
		if refusal != nil && e.JSON {
			return refusal
		}
	}
	w.AskOnce(ctx)
	current := w.Snapshot()
	err := e.PrintResult(current, func(w io.Writer) {
		for _, line := range (console.TopPage{View: current, Width: pipeWidth, Now: current.SeenAt}).Lines() {
			fmt.Fprintln(w, line)
		}
	})
	return cmp.Or(refusal, err)
}

// pipeWidth is the line width of `top` if the output is not a terminal.
const pipeWidth = 200

// Escape sequences of ECMA-48 and xterm. The alternate screen preserves the content of the normal screen.
const (
	enterAlternateScreen = "\x1b[?1049h\x1b[?25l"
	leaveAlternateScreen = "\x1b[?25h\x1b[?1049l"
	cursorHome           = "\x1b[H"
	clearLine            = "\x1b[K"
	clearBelow           = "\x1b[J"
)

// showTop redraws the screen until the user types q or ctx ends. in and out are the descriptors of stdin and stdout.
func showTop(ctx context.Context, e *cli.Env, w *cluster.Watcher, in, out int) error {
	before, err := xterm.MakeRaw(in)
	if err != nil {
		return err
	}
	defer xterm.Restore(in, before)
	screen, _ := term.FileOf(e.Stdout)
	fmt.Fprint(screen, enterAlternateScreen)
	defer fmt.Fprint(screen, leaveAlternateScreen)

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go w.Run(ctx)
	go w.PollFailedRuns(ctx)
	keys := make(chan string)
	go readKeys(ctx, e.Stdin, keys)
	clock := time.NewTicker(time.Second) // redraw to update the ages and follow the window size
	defer clock.Stop()
	p := console.TopPage{}
	for {
		p.View, p.Now = w.Snapshot(), time.Now()
		if p.Width, p.Height, err = xterm.GetSize(out); err != nil {
			return err
		}
		if _, err := fmt.Fprint(screen,
			cursorHome+strings.Join(p.Lines(), clearLine+"\r\n")+clearLine+clearBelow); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-clock.C:
		case <-w.ChangeCh:
			retry.Sleep(ctx, redrawDelay)
		case key := <-keys:
			if !p.HandleKey(key) {
				return nil
			}
		}
	}
}

// redrawDelay is the minimum delay between a change of the view and the redraw. It limits the redraw rate.
const redrawDelay = 100 * time.Millisecond

// readKeys sends each key press to keys, and sends "q" when the input ends. A blocked read cannot be
// canceled, so readKeys may continue after ctx ends, until the process exits.
func readKeys(ctx context.Context, in io.Reader, keys chan<- string) {
	buffer := make([]byte, 16)
	for {
		n, err := in.Read(buffer)
		key := string(buffer[:n])
		if err != nil {
			key = "q"
		}
		select {
		case keys <- key:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

// withSocketSession returns a RunE function that opens a session with ConnectWithSocket and passes it to f.
func withSocketSession(
	e *cli.Env, f func(cmd *cobra.Command, s *session.Session) error,
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		return session.Use(e.ConnectWithSocket, func(s *session.Session) error { return f(cmd, s) })
	}
}
