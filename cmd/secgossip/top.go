package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/internal/limit/retry"
)

func newTopCmd(e *env) *cobra.Command {
	return &cobra.Command{
		Use:     "top",
		Short:   "Watch members, values and events on one screen",
		Example: "  secgossip top",
		RunE: e.withSocketSession(func(cmd *cobra.Command, s *session) error {
			w := newWatcher(s)
			if err := w.askStatus(cmd.Context()); err != nil {
				return s.explainCallError(err)
			}
			in, hasKeyboard := terminalOf(e.stdin)
			out, hasScreen := terminalOf(e.stdout)
			if !hasKeyboard || !hasScreen || e.json {
				w.askOnce(cmd.Context())
				current := w.latestView()
				view := struct {
					clusterView
					Values []activity.Value `json:"values"`
				}{current, current.listValues()}
				return e.printResult(view, func(w io.Writer) {
					for _, line := range (page{view: current, width: pipeWidth, now: current.SeenAt}).lines() {
						fmt.Fprintln(w, line)
					}
				})
			}
			ctx, stop := untilSignal(cmd.Context())
			defer stop()
			return e.showTop(ctx, w, in, out)
		}),
	}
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
func (e *env) showTop(ctx context.Context, w *watcher, in, out int) error {
	before, err := term.MakeRaw(in)
	if err != nil {
		return err
	}
	defer term.Restore(in, before)
	screen, _ := fileOf(e.stdout)
	fmt.Fprint(screen, enterAlternateScreen)
	defer fmt.Fprint(screen, leaveAlternateScreen)

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go w.run(ctx)
	go w.pollFailedRuns(ctx)
	keys := make(chan string)
	go readKeys(ctx, e.stdin, keys)
	clock := time.NewTicker(time.Second) // redraw to update the ages and follow the window size
	defer clock.Stop()
	p := page{}
	for {
		p.view, p.now = w.latestView(), time.Now()
		if p.width, p.height, err = term.GetSize(out); err != nil {
			return err
		}
		if _, err := fmt.Fprint(screen,
			cursorHome+strings.Join(p.lines(), clearLine+"\r\n")+clearLine+clearBelow); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-clock.C:
		case <-w.changeCh:
			retry.Sleep(ctx, redrawDelay)
		case key := <-keys:
			if !p.handleKey(key) {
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
