package memnet

import (
	"bytes"
	"sync"
	"time"
)

// streamBuffer is how many bytes one direction of a stream holds: written by
// one end and not yet read by the other.
const streamBuffer = 64 << 10

// pipe is one direction of a stream. Each of its bytes is on its way, stalled
// before a blocked path, or arrived. They stay in order in one buffer, so that
// counting is enough: whichever bytes arrive, the reader gets the first ones.
type pipe struct {
	net            *Network
	from, to       *conn
	buffer         bytes.Buffer
	arrivedBytes   int     // bytes of buffer that may be read
	hasEnded       bool    // the end has arrived
	stalledSegment segment // what waits for the path
	isCut          bool    // from received a reset: nothing more comes out of it
	lastArrival    time.Time
	cond           *sync.Cond // something arrived, or was read, or failed
}

// segment is what travels on a pipe: some bytes of its buffer, the end of the
// stream after them, a reset.
type segment struct {
	bytes      int
	end, reset bool
}

func newPipe(n *Network) *pipe { return &pipe{net: n, cond: sync.NewCond(&n.mu)} }

func (p *pipe) roomLocked() int { return streamBuffer - p.buffer.Len() }

// writeLocked takes bytes, no more than there is room for.
func (p *pipe) writeLocked(b []byte) {
	p.net.traffic.Bytes += uint64(len(b))
	p.buffer.Write(b)
	p.sendLocked(segment{bytes: len(b)})
}

func (p *pipe) readLocked(b []byte) int {
	n, _ := p.buffer.Read(b[:min(len(b), p.arrivedBytes)]) // fails only when empty, and then n is 0
	p.arrivedBytes -= n
	p.cond.Broadcast()
	return n
}

// sendLocked puts something on its way. It never arrives before what was sent
// earlier.
func (p *pipe) sendLocked(seg segment) {
	switch {
	case p.isCut:
	case !p.isOpenLocked():
		p.stallLocked(seg)
	default:
		if at := p.net.arrivalLocked(); at.After(p.lastArrival) {
			p.lastArrival = at
		}
		p.net.sendLocked(p.lastArrival, func() { p.arriveLocked(seg) })
	}
}

func (p *pipe) arriveLocked(seg segment) {
	switch {
	case p.isCut:
	case !p.isOpenLocked():
		p.stallLocked(seg)
	case p.to.closed:
		if seg.bytes > 0 {
			p.to.out.sendLocked(segment{reset: true}) // nobody will read this: say so
		}
	default:
		p.arrivedBytes += seg.bytes
		p.hasEnded = p.hasEnded || seg.end
		if seg.reset {
			p.to.failLocked()
		}
		p.cond.Broadcast()
	}
}

// stallLocked lets something wait until the path opens. For bytes and the end
// that is what repetition comes to on a real network. A real reset is lost, and
// sent again in answer to whatever the other end says next; here it comes
// without being asked for.
func (p *pipe) stallLocked(seg segment) {
	if p.stalledSegment == (segment{}) {
		p.net.stalledPipes = append(p.net.stalledPipes, p)
	}
	p.stalledSegment.bytes += seg.bytes
	p.stalledSegment.end = p.stalledSegment.end || seg.end
	p.stalledSegment.reset = p.stalledSegment.reset || seg.reset
}

// resumeLocked sends what stalled; it stalls again when the path is not open.
func (p *pipe) resumeLocked() {
	seg := p.stalledSegment
	p.stalledSegment = segment{}
	if seg != (segment{}) {
		p.sendLocked(seg)
	}
}

func (p *pipe) isOpenLocked() bool {
	return p.net.isOpenLocked(p.from.local.Addr(), p.to.local.Addr())
}
