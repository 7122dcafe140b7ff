package sandbox

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func TestOutputKeepsBothEnds(t *testing.T) {
	for _, size := range []int{0, 1, KeptOutput - 1, KeptOutput, KeptOutput + 1, 2*KeptOutput - 1, 2 * KeptOutput, 2*KeptOutput + 1, 3*KeptOutput + 7, 10 * KeptOutput} {
		for _, step := range []int{1, 7, 4096, KeptOutput, 5 * KeptOutput} {
			if step == 1 && size > 3*KeptOutput {
				continue // slow, and covers nothing new
			}
			written := make([]byte, size)
			for i := range written {
				written[i] = byte(i ^ i>>8)
			}
			var c capture
			for rest := written; len(rest) > 0; {
				n := min(step, len(rest))
				if got, err := c.Write(rest[:n]); got != n || err != nil {
					t.Fatalf("Write = %d, %v, want %d", got, err, n)
				}
				rest = rest[n:]
			}
			out := c.output()
			wantHead := written[:min(size, KeptOutput)]
			wantTail := written[max(len(wantHead), size-KeptOutput):]
			if !bytes.Equal(out.Head, wantHead) || !bytes.Equal(out.Tail, wantTail) {
				t.Errorf("%d bytes in steps of %d: head of %d and tail of %d bytes are not the two ends", size, step, len(out.Head), len(out.Tail))
			}
			if got, want := out.Omitted, int64(size-len(wantHead)-len(wantTail)); got != want {
				t.Errorf("%d bytes in steps of %d: omitted %d, want %d", size, step, got, want)
			}
			if cap(c.tail) > 4*KeptOutput {
				t.Errorf("%d bytes in steps of %d: the tail holds %d bytes of memory", size, step, cap(c.tail))
			}
		}
	}
}

func TestTruncatedOutputIsMarked(t *testing.T) {
	if got := (Output{Head: []byte("ab"), Tail: []byte("cd")}).String(); got != "abcd" {
		t.Errorf("whole output prints as %q", got)
	}
	if got := (Output{Head: []byte("ab"), Tail: []byte("cd"), Omitted: 5}).String(); !strings.Contains(got, "5 bytes omitted") {
		t.Errorf("cut output prints as %q", got)
	}
}

func TestLoggedOutputIsShortAndEscaped(t *testing.T) {
	long := Output{Head: bytes.Repeat([]byte("x"), KeptOutput), Tail: bytes.Repeat([]byte("\x1b[2J\n"), 1000)}
	got := Excerpt(long)
	if strings.ContainsAny(got, "\x1b\n") {
		t.Errorf("control characters in %q", got)
	}
	if len(got) > 256*4+2 { // \x1b is four characters
		t.Errorf("%d bytes logged", len(got))
	}
	if got := Excerpt(Output{Head: []byte("a\nb")}); got != `"a\nb"` {
		t.Errorf("short output is logged as %s", got)
	}
}

func TestOutputIsKeptWholeUpToItsLimit(t *testing.T) {
	const most = 1 << 20
	for _, test := range []struct {
		size int
		kept bool
	}{{0, false}, {1, true}, {KeptOutput * 3, true}, {most, true}, {most + 1, false}} {
		c := capture{maxWhole: most}
		text := bytes.Repeat([]byte("x"), test.size)
		for part := range slices.Chunk(text, 5000) {
			c.Write(part)
		}
		if got := bytes.Equal(c.wholeOutput, text) && c.wholeOutput != nil; got != test.kept {
			t.Errorf("%d bytes: %d are kept", test.size, len(c.wholeOutput))
		}
		if out := c.output(); len(out.Bytes())+int(out.Omitted) != test.size || len(out.Bytes()) > 2*KeptOutput {
			t.Errorf("%d bytes: %d for the history, %d omitted", test.size, len(out.Bytes()), out.Omitted)
		}
	}
	var c capture
	if c.Write([]byte("x")); c.wholeOutput != nil {
		t.Error("the whole output is kept although maxWhole is 0")
	}
}
