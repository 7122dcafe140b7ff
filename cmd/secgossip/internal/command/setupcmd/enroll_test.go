package setupcmd

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func TestEnrollOnAMemberExplainsWhyItWaitsForAnIdlePipe(t *testing.T) {
	home := t.TempDir()
	if err := os.Mkdir(filepath.Join(home, "node"), 0o700); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		for idle, wantsNotice := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
			stdin, sender := io.Pipe()
			var stderr strings.Builder
			e := &cli.Env{Stdin: stdin, Stderr: &stderr}
			time.AfterFunc(idle, func() { sender.Close() })
			_, err := readEnrollInput(t.Context(), e, homedir.Home(home))
			synctest.Wait()
			if err == nil || strings.Contains(stderr.String(), "already enrolled") != wantsNotice {
				t.Errorf("idle for %v: got %q, %v; want an error, and notice %v",
					idle, stderr.String(), err, wantsNotice)
			}
		}
	})
}
