package logs

import (
	"io"
	"sync"
)

// Gate holds back the log of a start until it is released, so that the banner comes
// first, as in Serf.
type Gate struct {
	To io.Writer

	mu     sync.Mutex
	buffer []byte
	isOpen bool
}

// maxGateBuffer bounds what is held back, in bytes. A start logs a few lines; whatever does not
// fit is written at once.
const maxGateBuffer = 64 << 10

func (g *Gate) Write(b []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isOpen || len(g.buffer)+len(b) > maxGateBuffer {
		return g.To.Write(b)
	}
	g.buffer = append(g.buffer, b...)
	return len(b), nil
}

// Release writes first, then everything that was held back. Later lines pass at once.
func (g *Gate) Release(first string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isOpen = true
	if text := append([]byte(first), g.buffer...); len(text) > 0 {
		_, _ = g.To.Write(text) // nobody could be told that the log cannot be written
	}
	g.buffer = nil
}
