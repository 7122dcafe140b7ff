package capture

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func TestOutputKeepsBothEnds(t *testing.T) {
	for _, size := range []int{
		0, 1, KeptSize - 1, KeptSize, KeptSize + 1,
		2*KeptSize - 1, 2 * KeptSize, 2*KeptSize + 1, 3*KeptSize + 7, 10 * KeptSize,
	} {
		for _, step := range []int{1, 7, 4096, KeptSize, 5 * KeptSize} {
			if step == 1 && size > 3*KeptSize {
				continue // slow, and covers nothing new
			}
			written := make([]byte, size)
			for i := range written {
				written[i] = byte(i ^ i>>8)
			}
			var c Collector
			for rest := written; len(rest) > 0; {
				n := min(step, len(rest))
				if got, err := c.Write(rest[:n]); got != n || err != nil {
					t.Fatalf("Write = %d, %v, want %d", got, err, n)
				}
				rest = rest[n:]
			}
			out := c.Output()
			wantHead := written[:min(size, KeptSize)]
			wantTail := written[max(len(wantHead), size-KeptSize):]
			if !bytes.Equal(out.Head, wantHead) || !bytes.Equal(out.Tail, wantTail) {
				t.Errorf("%d bytes in steps of %d: head of %d and tail of %d bytes are not the two ends",
					size, step, len(out.Head), len(out.Tail))
			}
			if got, want := out.Omitted, int64(size-len(wantHead)-len(wantTail)); got != want {
				t.Errorf("%d bytes in steps of %d: omitted %d, want %d", size, step, got, want)
			}
			if cap(c.tail) > 4*KeptSize {
				t.Errorf("%d bytes in steps of %d: the tail holds %d bytes of memory", size, step, cap(c.tail))
			}
		}
	}
}

func TestTruncatedOutputIsMarked(t *testing.T) {
	if got := (Output{Head: []byte("ab"), Tail: []byte("cd")}).String(); got != "abcd" {
		t.Errorf("whole output prints as %q", got)
	}
	got := Output{Head: []byte("ab"), Tail: []byte("cd"), Omitted: 5}.String()
	if !strings.Contains(got, "5 bytes omitted") {
		t.Errorf("cut output prints as %q", got)
	}
}

func TestOutputIsKeptWholeUpToItsLimit(t *testing.T) {
	const most = 1 << 20
	for _, test := range []struct {
		size int
		kept bool
	}{{0, false}, {1, true}, {KeptSize * 3, true}, {most, true}, {most + 1, false}} {
		c := Collector{MaxWhole: most}
		text := bytes.Repeat([]byte("x"), test.size)
		for part := range slices.Chunk(text, 5000) {
			c.Write(part)
		}
		if got := bytes.Equal(c.wholeOutput, text) && c.wholeOutput != nil; got != test.kept {
			t.Errorf("%d bytes: %d are kept", test.size, len(c.wholeOutput))
		}
		if out := c.Output(); len(out.Bytes())+int(out.Omitted) != test.size || len(out.Bytes()) > 2*KeptSize {
			t.Errorf("%d bytes: %d for the history, %d omitted", test.size, len(out.Bytes()), out.Omitted)
		}
	}
	var c Collector
	c.Write([]byte("x"))
	if c.wholeOutput != nil {
		t.Error("the whole output is kept although MaxWhole is 0")
	}
}
