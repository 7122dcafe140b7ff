package logs

import "sync"

// Gate is an io.Writer that buffers the startup log until Release, so that the banner comes first, as in Serf.
type Gate struct {
	destination Log

	mu     sync.Mutex
	buffer []byte
	isOpen bool
}

// maxGateBuffer limits the buffer of a Gate in bytes. Lines that do not fit are written immediately.
const maxGateBuffer = 64 << 10

// NewGate returns a closed gate before a log.
func NewGate(destination Log) *Gate { return &Gate{destination: destination} }

// Log returns the log that writes through the gate.
func (g *Gate) Log() Log { return g.destination.withOutput(g) }

func (g *Gate) Write(b []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isOpen || len(g.buffer)+len(b) > maxGateBuffer {
		return g.destination.Output.Write(b)
	}
	g.buffer = append(g.buffer, b...)
	return len(b), nil
}

// Release writes the buffered lines. Later lines are written immediately.
func (g *Gate) Release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isOpen = true
	if len(g.buffer) > 0 {
		g.destination.writeLines(g.buffer)
	}
	g.buffer = nil
}
