// Package logs delivers an agent's log without ever blocking the agent.
//
// A [Log] formats records and plain text for one destination. [Lines] puts a bounded queue before that destination, and
// [Gate] delays the first lines until the banner is printed. [Hub] distributes records to RPC clients that follow the
// log.
package logs

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"
)

// The formats of a log. The log-format setting selects Text or JSON.
const (
	Text = "text" // key=value
	JSON = "json" // one object per line; all values are strings
	Serf = "serf" // for `serf agent` and `serf monitor`
)

// Log is the destination of log records and of plain text, such as a banner or a command's error.
type Log struct {
	Output    io.Writer // each write consists of whole lines
	Format    string    // empty for Text
	IsJournal bool      // each line begins with its priority; see sd-daemon(3)

	Rewrite func(string) string // if set, changes each text before it is quoted
}

// Handler returns a handler that writes the records at or above level.
func (l Log) Handler(level slog.Leveler) slog.Handler {
	return handler{level, func(r slog.Record) { l.writeLines(l.formatRecord(r)) }}
}

// Announce prints a step of the agent's start or stop, regardless of the log level.
func (l Log) Announce(text string) { l.Print(slog.LevelInfo, "==> ", text) }

// Print prints a label and one or more lines of text. In JSON, each line becomes a record, and level replaces the
// label.
func (l Log) Print(level slog.Level, label, text string) {
	text = l.rewrite(text)
	if l.Format != JSON {
		l.writeLines(l.addPriority(level, []byte(label+text+"\n")))
		return
	}
	var lines []byte
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, formatJSON(slog.NewRecord(time.Now(), level, line, 0))...)
		}
	}
	l.writeLines(l.addPriority(level, lines))
}

func (l Log) formatRecord(r slog.Record) []byte {
	r = convertToStrings(r, l.rewrite)
	switch l.Format {
	case JSON:
		return l.addPriority(r.Level, formatJSON(r))
	case Serf:
		return l.addPriority(r.Level, []byte("    "+formatSerf(r)+"\n"))
	}
	return l.addPriority(r.Level, []byte(formatText(r)+"\n"))
}

func (l Log) withOutput(output io.Writer) Log {
	l.Output = output
	return l
}

func (l Log) rewrite(text string) string {
	if l.Rewrite == nil {
		return text
	}
	return l.Rewrite(text)
}

// addPriority puts the syslog(3) priority of level before each line, if the log goes to the journal.
func (l Log) addPriority(level slog.Level, lines []byte) (prefixed []byte) {
	if !l.IsJournal {
		return lines
	}
	priority := 7
	switch {
	case level >= slog.LevelError:
		priority = 3
	case level >= slog.LevelWarn:
		priority = 4
	case level >= slog.LevelInfo:
		priority = 6
	}
	for line := range bytes.Lines(lines) {
		prefixed = fmt.Appendf(prefixed, "<%d>%s", priority, line)
	}
	return prefixed
}

func (l Log) writeLines(lines []byte) {
	_, _ = l.Output.Write(lines) // there is no other place to report the error
}
