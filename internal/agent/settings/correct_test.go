package settings

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func writeHomeWithConfig(t *testing.T, content []byte) (home homedir.Home, path string) {
	folder := t.TempDir()
	path = filepath.Join(folder, "config.yaml")
	if err := os.WriteFile(path, content, 0o644); err != nil {
		t.Fatal(err)
	}
	return homedir.Home(folder), path
}

func TestAdvertiseIsCorrectedOnlyInGeneratedFiles(t *testing.T) {
	mistyped := InitialConfig{Advertise: []string{"203.0.113.77"}, RPCAddr: ":7373"}
	right := InitialConfig{Advertise: []string{"203.0.113.7"}, RPCAddr: ":7373"}
	generated, _ := mistyped.Marshal()
	want, _ := right.Marshal()

	home, path := writeHomeWithConfig(t, generated)
	if got, err := right.CorrectAdvertise(home); len(got) != 1 || string(got[path]) != string(want) {
		t.Errorf("got %q (%v), want %q in %s", got, err, want, path)
	}
	for _, same := range []InitialConfig{{}, mistyped, {Advertise: []string{"203.0.113.77", "2001:db8::7"}}} {
		if got, err := same.CorrectAdvertise(home); got != nil || err != nil {
			t.Errorf("%q: got %q (%v), want no change", same.Advertise, got, err)
		}
	}
	home, _ = writeHomeWithConfig(t, append(generated, "# a note\n"...))
	if got, err := right.CorrectAdvertise(home); got != nil || err == nil {
		t.Errorf("got %q (%v) for an edited file, want an error", got, err)
	}
}

func TestHandlersOfAnEarlierLineAreNamed(t *testing.T) {
	earlier, _ := InitialConfig{EventHandlers: []string{"/bin/cat", "/bin/cta"}, HandlerNetwork: true}.Marshal()
	home, path := writeHomeWithConfig(t, earlier)
	got := InitialConfig{EventHandlers: []string{"/bin/cat"}}.DescribeOtherHandlerSettings(home)
	if len(got) != 2 || !strings.HasPrefix(got[0], path) || !strings.Contains(got[0], "/bin/cta") {
		t.Errorf("got %q, want /bin/cta and handler-network in %s", got, path)
	}
}
