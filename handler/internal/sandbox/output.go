package sandbox

import (
	"fmt"
	"slices"
	"sync"
)

// KeptOutputSize is the number of bytes that are kept from each end of a stream. A history of 64 results with
// two streams each needs up to 8 MiB.
const KeptOutputSize = 32 << 10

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

// outputCollector collects output of any length in bounded memory.
type outputCollector struct {
	mu          sync.Mutex
	maxWhole    int    // maximum length of wholeOutput
	wholeOutput []byte // complete output; nil once it exceeds maxWhole
	head        []byte
	tail        []byte // the last KeptOutputSize bytes after head
	total       int64
}

// Write never fails, so that a program is not stopped by writing too much.
func (c *outputCollector) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	written := len(p)
	c.total += int64(written)
	if c.total <= int64(c.maxWhole) {
		c.wholeOutput = append(c.wholeOutput, p...)
	} else {
		c.wholeOutput = nil
	}
	fits := min(KeptOutputSize-len(c.head), len(p))
	c.head = append(c.head, p[:fits]...)
	p = p[fits:]
	c.tail = append(c.tail, p[max(0, len(p)-KeptOutputSize):]...)
	if len(c.tail) > KeptOutputSize {
		c.tail = c.tail[:copy(c.tail, c.tail[len(c.tail)-KeptOutputSize:])]
	}
	return written, nil
}

func (c *outputCollector) collectOutput() Output {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Output{
		Head:    c.head,
		Tail:    slices.Clone(c.tail), // copied, because Write changes c.tail in place
		Omitted: c.total - int64(len(c.head)) - int64(len(c.tail)),
	}
}

// Excerpt returns the quoted LastBytes of o, for an error message.
func Excerpt(o Output) string { return fmt.Sprintf("%q", LastBytes(o)) }

// LastBytes returns up to the last 256 bytes of o.Tail, or of o.Head if there is no tail. The caller must quote them
// for a log, because the program and possibly the network control their content (threat C13).
func LastBytes(o Output) string {
	const most = 256
	end := o.Tail
	if len(end) == 0 {
		end = o.Head
	}
	return string(end[max(0, len(end)-most):])
}
