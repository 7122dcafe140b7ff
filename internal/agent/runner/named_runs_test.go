package runner

import (
	"fmt"
	"testing"

	"github.com/secgossip/secgossip/handler"
)

func TestCallerGetsOnlyTheOutputOfItsEvent(t *testing.T) {
	var runs []handler.RunState
	for i, id := range []string{"0a", "0a", "0b", "0c"} { // a value may be retried
		run := handler.RunState{IsActive: id == "0c"}
		run.Event.EventID, run.Stdout.Head = id, fmt.Append(nil, i)
		runs = append(runs, run)
	}
	for want, ids := range map[string][][]byte{"0a:1 0c: ": {{0x0a}}, "0b:2 0c:3 ": nil} {
		got := ""
		for _, run := range selectRequestedRuns(runs, ids) {
			got += fmt.Sprintf("%s:%s ", run.Event.EventID, run.Stdout)
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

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
