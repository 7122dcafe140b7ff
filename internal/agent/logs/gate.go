package logs

import (
	"io"
	"sync"
)

// Gate is an io.Writer that buffers the startup log until Release, so that the banner comes first, as in Serf.
type Gate struct {
	Output io.Writer

	mu     sync.Mutex
	buffer []byte
	isOpen bool
}

// maxGateBuffer limits the buffer of a Gate in bytes. Lines that do not fit are written immediately.
const maxGateBuffer = 64 << 10

func (g *Gate) Write(b []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isOpen || len(g.buffer)+len(b) > maxGateBuffer {
		return g.Output.Write(b)
	}
	g.buffer = append(g.buffer, b...)
	return len(b), nil
}

// Release writes banner, followed by the buffered lines. Later lines are written immediately.
func (g *Gate) Release(banner string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isOpen = true
	if text := append([]byte(banner), g.buffer...); len(text) > 0 {
		_, _ = g.Output.Write(text) // there is no other place to report the error
	}
	g.buffer = nil
}
