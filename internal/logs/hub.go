package logs

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"sync"
)

// Hub keeps the newest lines of the log and passes new ones on to its readers. It never
// waits for them: lines that a reader does not take in time are lost and counted.
type Hub struct {
	level slog.LevelVar // the lowest that a reader wants

	mu      sync.Mutex
	text    bytes.Buffer // the line being written
	history []line       // the newest, in order
	readers map[*Reader]struct{}
}

type line struct {
	level slog.Level
	text  string
}

// Reader gets the lines of one level and above. Close it.
type Reader struct {
	Wake chan struct{} // has a token when there may be something to take

	hub     *Hub
	level   slog.Level
	pending []string // guarded by the hub's mu, as the next
	dropped uint64
}

const (
	// maxHistoryLines is as many as Serf keeps.
	maxHistoryLines = 512
	// maxPendingLines bounds the queue of one reader: a second of a busy log.
	maxPendingLines = 1024
	// maxReaders bounds the readers of one agent. At 200 bytes a line their queues take
	// 3 MiB at most.
	maxReaders = 16
)

func NewHub() *Hub { return &Hub{readers: make(map[*Reader]struct{})} }

// Handler returns the slog.Handler that feeds the hub.
func (h *Hub) Handler() slog.Handler {
	return &hubHandler{hub: h, inner: slog.NewTextHandler(&h.text, &slog.HandlerOptions{Level: slog.LevelDebug})}
}

// hubHandler is a slog.Handler that formats records as the log itself does.
type hubHandler struct {
	hub   *Hub
	inner slog.Handler // writes to hub.text
}

func (t *hubHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= t.hub.level.Level()
}

func (t *hubHandler) Handle(ctx context.Context, record slog.Record) error {
	h := t.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	h.text.Reset()
	if err := t.inner.Handle(ctx, record); err != nil {
		return err
	}
	h.addLocked(line{record.Level, string(bytes.TrimSuffix(h.text.Bytes(), []byte("\n")))})
	return nil
}

func (t *hubHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &hubHandler{t.hub, t.inner.WithAttrs(attrs)}
}

func (t *hubHandler) WithGroup(name string) slog.Handler {
	return &hubHandler{t.hub, t.inner.WithGroup(name)}
}

func (h *Hub) addLocked(line line) {
	if len(h.history) == maxHistoryLines {
		h.history = slices.Delete(h.history, 0, 1)
	}
	h.history = append(h.history, line)
	for r := range h.readers {
		if line.level < r.level {
			continue
		}
		if len(r.pending) == maxPendingLines {
			r.pending = slices.Delete(r.pending, 0, 1)
			r.dropped++
		}
		r.pending = append(r.pending, line.text)
		select {
		case r.Wake <- struct{}{}:
		default:
		}
	}
}

// Open adds a reader of a level and above, which first gets the lines that are kept. It
// reports false when there are too many.
func (h *Hub) Open(level slog.Level) (*Reader, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.readers) >= maxReaders {
		return nil, false
	}
	r := &Reader{hub: h, level: level, Wake: make(chan struct{}, 1)}
	for _, line := range h.history {
		if line.level >= level {
			r.pending = append(r.pending, line.text)
		}
	}
	h.readers[r] = struct{}{}
	h.updateLevelLocked()
	return r, true
}

// Close removes the reader.
func (r *Reader) Close() {
	h := r.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.readers, r)
	h.updateLevelLocked()
}

// updateLevelLocked sets the level to the lowest that a reader wants. Info is always kept.
func (h *Hub) updateLevelLocked() {
	least := slog.LevelInfo
	for r := range h.readers {
		least = min(least, r.level)
	}
	h.level.Set(least)
}

// Take returns the lines that have come since, and how many were lost before them.
func (r *Reader) Take() (lines []string, dropped uint64) {
	h := r.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	lines, dropped = r.pending, r.dropped
	r.pending, r.dropped = nil, 0
	return lines, dropped
}
