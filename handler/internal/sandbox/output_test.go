package sandbox

import (
	"bytes"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/handler/internal/capture"
)

func TestLoggedOutputIsShortAndEscaped(t *testing.T) {
	long := Output{Head: bytes.Repeat([]byte("x"), capture.KeptSize), Tail: bytes.Repeat([]byte("\x1b[2J\n"), 1000)}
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
