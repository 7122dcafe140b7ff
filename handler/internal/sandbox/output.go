package sandbox

import (
	"fmt"
	"slices"
)

// KeptOutput is how many bytes are kept of each end of a stream. The start shows what a
// program set out to do, and the end how it went. With 32 KiB a history of 64 results,
// each with two streams, takes up to 8 MiB.
const KeptOutput = 32 << 10

// Output is what a program wrote to one stream.
type Output struct {
	Head    []byte // the first 32 KiB
	Tail    []byte // the last 32 KiB of what did not fit into Head
	Omitted int64  // bytes between the two that were not kept
}

// Bytes returns what was kept. It is the whole output if Omitted is 0.
func (o Output) Bytes() []byte { return slices.Concat(o.Head, o.Tail) }

// String returns what was kept, with a mark where something is missing.
func (o Output) String() string {
	if o.Omitted == 0 {
		return string(o.Bytes())
	}
	return fmt.Sprintf("%s\n[%d bytes omitted]\n%s", o.Head, o.Omitted, o.Tail)
}

// capture collects output of any length in bounded memory.
type capture struct {
	maxWhole int    // output of up to this length is kept whole
	whole    []byte // nil once it is longer than that
	head     []byte
	tail     []byte // never longer than 2 * KeptOutput
	total    int64
}

// Write never fails, so that no program is stopped by its own output.
func (c *capture) Write(p []byte) (int, error) {
	written := len(p)
	c.total += int64(written)
	if c.total <= int64(c.maxWhole) {
		c.whole = append(c.whole, p...)
	} else {
		c.whole = nil
	}
	fits := min(KeptOutput-len(c.head), len(p))
	c.head = append(c.head, p[:fits]...)
	p = p[fits:]
	if len(p) > KeptOutput {
		p = p[len(p)-KeptOutput:]
	}
	c.tail = append(c.tail, p...)
	if len(c.tail) > KeptOutput {
		c.tail = c.tail[:copy(c.tail, c.tail[len(c.tail)-KeptOutput:])]
	}
	return written, nil
}

func (c *capture) output() Output {
	return Output{
		Head:    c.head,
		Tail:    c.tail,
		Omitted: c.total - int64(len(c.head)) - int64(len(c.tail)),
	}
}

// Excerpt quotes the End of an output for an error.
func Excerpt(o Output) string { return fmt.Sprintf("%q", LastBytes(o)) }

// LastBytes is the last 256 bytes of an output, for a log that quotes them: programs, and perhaps
// the network, decide what they are (threat C13).
func LastBytes(o Output) string {
	const most = 256
	end := o.Tail
	if len(end) == 0 {
		end = o.Head
	}
	return string(end[max(0, len(end)-most):])
}
