package detector

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/pattern"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
)

// logWriter turns memberlist's log lines into ours. What memberlist calls an error is a member
// that does not answer, so nothing of it is more than a warning, and slog quotes the names in it.
//
// A member can cause some of these lines as fast as it sends. maxWarnings a second are written; the
// next one after that says how many were skipped.
type logWriter struct {
	*Detector

	mu      sync.Mutex
	second  time.Time // when the current second began
	written int       // warnings in it
	skipped int       // warnings since the last that was written
}

// maxWarnings is how many warnings a second are written: the start of a node or the loss of a
// network causes fewer, and at 200 bytes each they are 170 MB a day at the worst.
const maxWarnings = 10

// admitWarning reports whether a warning is written now, and how many before it were skipped.
func (l *logWriter) admitWarning(now time.Time) (skipped int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if since := now.Sub(l.second); since < 0 || since >= time.Second {
		l.second, l.written = now, 0
	}
	if l.written >= maxWarnings {
		l.skipped++
		return 0, false
	}
	l.written++
	skipped, l.skipped = l.skipped, 0
	return skipped, true
}

// duplicateWarnings are parts of warnings that memberlist repeats, although another part of the node
// logs the fact once and knows more about it: that UDP does not get through, or that a node is no
// member any more.
var duplicateWarnings = []string{
	"over TCP but UDP probes failed", transport.ErrOut.Error(), errMember.Error() + ": " + pki.ErrRevoked.Error(),
}

// virtualAddress is how memberlist names a member when it cannot send.
var virtualAddress = pattern.New(`\[?(fd[0-9a-f:]+?)\]?:7946`)

// nameNodes replaces the virtual addresses of nodes with their names.
func (d *Detector) nameNodes(text string) string {
	return virtualAddress().ReplaceAllStringFunc(text, func(found string) string {
		at, err := netip.ParseAddr(virtualAddress().FindStringSubmatch(found)[1])
		p := d.config.Roster.At(at)
		if err != nil || p == nil {
			return found
		}
		return "node " + string(p.Name)
	})
}

func (l *logWriter) Write(line []byte) (int, error) {
	text := l.nameNodes(strings.TrimSpace(string(line)))
	level := slog.LevelDebug
	// It is no wonder that memberlist can send nothing once the node is closed, or while the
	// others do not accept it.
	if l.ctx.Err() == nil && (strings.HasPrefix(text, "[WARN]") || strings.HasPrefix(text, "[ERR]")) &&
		!slices.ContainsFunc(duplicateWarnings, func(said string) bool { return strings.Contains(text, said) }) && !l.config.ShutOut() {
		level = slog.LevelWarn
	}
	if _, after, ok := strings.Cut(text, "] memberlist: "); ok {
		text = after
	}
	if text == "Refuting a dead message (from: "+string(l.config.Name)+")" {
		level = slog.LevelDebug // it left, and was started again
	}
	attrs := []slog.Attr{slog.String("detail", text)}
	if level == slog.LevelWarn {
		skipped, ok := l.admitWarning(time.Now())
		if !ok {
			return len(line), nil
		}
		if skipped > 0 {
			attrs = append(attrs, slog.Int("skipped", skipped))
		}
	}
	l.config.Logger.LogAttrs(context.Background(), level, "memberlist", attrs...)
	return len(line), nil
}
