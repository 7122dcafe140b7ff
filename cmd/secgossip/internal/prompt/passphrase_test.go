package prompt

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
)

func TestSignalEndsTheWaitForAPassphrase(t *testing.T) {
	silent, keepOpen := io.Pipe()
	defer keepOpen.Close()
	ctx, signal := context.WithCancel(t.Context())
	signal()
	p := &Prompter{Stdin: silent}
	if _, err := p.ReadPassphrase(ctx, "-", ""); err == nil || session.ExitCode(err) != session.ExitFailed {
		t.Errorf("got %v, want to be interrupted", err)
	}
}

func TestPassphrasesAreReadWhole(t *testing.T) {
	for _, text := range []string{"", "\n", "one\r\ntwo\n", strings.Repeat("x", MaxSecretSize)} {
		if got, err := readSecret(strings.NewReader(text)); err != nil || string(got) != text {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
	_, err := readSecret(strings.NewReader(strings.Repeat("x", MaxSecretSize+1)))
	if session.ExitCode(err) != session.ExitUsage {
		t.Errorf("one that is too long: got %v, want a usage error", err)
	}
}
