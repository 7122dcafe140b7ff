package settings

import (
	"errors"
	"os"
	"testing"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func TestErrorWithoutItsCommandLineGetsFileAndLine(t *testing.T) {
	at := homedir.Home(folder(t))
	const text = "event-handler:\n- user:a=TOKEN=x /a\nhandlers:\n- on: user:b\n  run: /b --token x\n"
	requireNoError(t, os.WriteFile(at.Config(), []byte(text), 0o600))
	values, err := NewFiles(at, nil).Read()
	requireNoError(t, err)
	s, err := values.Parse()
	requireNoError(t, err)
	for text, line := range map[string]string{`handler "user:a=...": x`: "line 2", `handler "user:b=...": x`: "line 5"} {
		if got, want := s.AddFileAndLine(errors.New(text)).Error(), at.Config()+": "+line+": "+text; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := s.FindFileOfError(errors.New(text)); got != at.Config() {
			t.Errorf("%s: got the file %q, want %q", text, got, at.Config())
		}
	}
}
