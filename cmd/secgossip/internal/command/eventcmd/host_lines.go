package eventcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

// This file holds the standard output of the commands that wait for jobs.

// hostLine is the result of a wait on one host. Its texts are not escaped.
type hostLine struct {
	node  string
	state string // the word of a verdict.State
	text  string // the state with its details
}

func listHostLines(states map[string]verdict.State) []hostLine {
	return lists.Convert(slices.Sorted(maps.Keys(states)), func(node string) hostLine {
		return hostLine{node, states[node].Word(), states[node].Word()}
	})
}

// writeHostLines writes a line for each host. In a large cluster, it only counts the hosts that are well, and those of
// any state that would fill a screen. Scripts read the ID from the last line, so it follows unless w is a terminal.
func writeHostLines(w io.Writer, hosts []hostLine, id string) {
	counts, isCounted := make(map[string]int), make(map[string]bool)
	for _, h := range hosts {
		counts[h.state]++
	}
	for _, h := range hosts {
		isWell := h.state == verdict.WordDone || h.state == verdict.WordNoHandler
		count := counts[h.state]
		if len(hosts) > term.MaxListedHosts && (isWell && count > 1 || count > term.MaxListedHosts) {
			isCounted[h.state] = true
		} else {
			fmt.Fprintf(w, "%s: %s\n", term.SafeText(h.node), term.SafeText(h.text))
		}
	}
	for _, state := range slices.Sorted(maps.Keys(isCounted)) {
		fmt.Fprintf(w, "%d hosts: %s\n", counts[state], state)
	}
	if _, isTerminal := term.TerminalOf(w); !isTerminal && id != "" {
		fmt.Fprintln(w, term.SafeText(id))
	}
}

// firstReminder and reminderInterval are the pauses of remindOfWait. Some CI systems end a job that prints nothing for
// 10 minutes.
const firstReminder, reminderInterval = 10 * time.Second, 5 * time.Minute

// remindOfWait prints the progress of a long wait until stop is called, unless a terminal shows that progress. The
// lines go to standard output, so that cron with >/dev/null mails only failures.
func remindOfWait(ctx context.Context, e *cli.Env, subject string, progress *term.Progress) (stop func()) {
	if _, isTerminal := term.TerminalOf(e.Stderr); isTerminal {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for pause := firstReminder; retry.Sleep(ctx, pause); pause = reminderInterval {
			e.PrintText("Waiting for %s (%s)", term.SafeText(subject), progress.Summary())
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
