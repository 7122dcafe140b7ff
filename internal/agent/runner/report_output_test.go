package runner

import (
	"testing"

	"github.com/secgossip/secgossip/handler"
)

func TestOnlyNewOutputIsSent(t *testing.T) {
	whole := handler.Output{Head: []byte("abc"), Tail: []byte("def")}
	long := handler.Output{Head: []byte("abc"), Tail: []byte("xyz"), Omitted: 20}
	for _, test := range []struct {
		output       handler.Output
		offset, size uint64
		want         string
	}{
		{whole, 0, 6, "abcdef"}, {whole, 2, 6, "cdef"}, {whole, 6, 6, ""}, {whole, 1 << 63, 6, ""},
		{long, 0, 26, "xyz"}, {long, 23, 26, "xyz"}, {long, 25, 26, "z"},
	} {
		if got, size := cutTail(test.output, test.offset); string(got) != test.want || size != test.size {
			t.Errorf("%q from %d: got %q of %d bytes, want %q of %d",
				test.output, test.offset, got, size, test.want, test.size)
		}
	}
}
