// Package capture collects the output of a handler or an action in bounded memory.
package capture

import (
	"fmt"
	"slices"
	"sync"
)

// KeptSize is the number of bytes that are kept from each end of a stream. A history of 64 results with
// two streams each needs up to 8 MiB.
const KeptSize = 32 << 10

// Output holds the text that a program wrote to one stream.
type Output struct {
	Head    []byte // the first 32 KiB
	Tail    []byte // the last 32 KiB after Head
	Omitted int64  // number of discarded bytes between Head and Tail
}

// Bytes returns Head followed by Tail. That is the whole output if Omitted is 0.
func (o Output) Bytes() []byte { return slices.Concat(o.Head, o.Tail) }

// String returns Head and Tail, with a marker between them if bytes were omitted.
func (o Output) String() string {
	if o.Omitted == 0 {
		return string(o.Bytes())
	}
	return fmt.Sprintf("%s\n[%d bytes omitted]\n%s", o.Head, o.Omitted, o.Tail)
}

// Collector collects output of any length in bounded memory.
type Collector struct {
	MaxWhole int // maximum length of the result of Whole

	mu          sync.Mutex
	wholeOutput []byte // complete output; nil once it exceeds MaxWhole
	head        []byte
	tail        []byte // the last KeptSize bytes after head
	total       int64
}

// Write never fails, so that a program is not stopped by writing too much.
func (c *Collector) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	written := len(p)
	c.total += int64(written)
	if c.total <= int64(c.MaxWhole) {
		c.wholeOutput = append(c.wholeOutput, p...)
	} else {
		c.wholeOutput = nil
	}
	fits := min(KeptSize-len(c.head), len(p))
	c.head = append(c.head, p[:fits]...)
	p = p[fits:]
	c.tail = append(c.tail, p[max(0, len(p)-KeptSize):]...)
	if len(c.tail) > KeptSize {
		c.tail = c.tail[:copy(c.tail, c.tail[len(c.tail)-KeptSize:])]
	}
	return written, nil
}

// Output returns both ends of the output so far.
func (c *Collector) Output() Output {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Output{
		Head:    c.head,
		Tail:    slices.Clone(c.tail), // copied, because Write changes c.tail in place
		Omitted: c.total - int64(len(c.head)) - int64(len(c.tail)),
	}
}

// Whole returns the complete output, or nil if it exceeds MaxWhole.
func (c *Collector) Whole() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.wholeOutput
}
