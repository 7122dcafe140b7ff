package settings

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// A reload during a write must not remove handlers.
func TestHalfWrittenSettingsAreNotUsed(t *testing.T) {
	const whole = "handlers:\n- {name: one, run: a}\n- {name: two, run: b}\n"
	const half = "handlers:\n- {name: one, run: a}\n"
	path := filepath.Join(t.TempDir(), "config.yaml")
	write := func(content string) {
		t.Helper()
		requireNoError(t, os.WriteFile(path, []byte(content), 0o600))
	}
	for what, test := range map[string]struct {
		change func()
		want   int // expected handlers; 0 for an error, -1 for success without handlers
	}{
		"as it was":         {func() {}, 2},
		"fewer":             {func() { write(half) }, 1},
		"none, and says so": {func() { write("handlers: []\n") }, -1},
		"empty":             {func() { write("") }, 0},
		"a remark":          {func() { write("# handlers:\n") }, 0},
		"gone":              {func() { requireNoError(t, os.Remove(path)) }, 0},
		"cut in a line":     {func() { write(whole[:len(whole)-5]) }, 0},
		"half at first": {func() {
			write(half)
			go func() {
				time.Sleep(stableTime / 2)
				write(whole)
			}()
		}, 2},
		"never whole": {func() {
			go func() {
				for i := range 2 * maxStableChecks {
					write(whole[:len(half)+i%2])
					time.Sleep(stableTime / 2)
					write(whole[:i])
					time.Sleep(stableTime / 2)
				}
			}()
		}, 0},
	} {
		t.Run(what, func(t *testing.T) {
			write(whole)
			f := NewFiles(homedir.Home(filepath.Dir(path)), nil)
			if settings, err := f.Read(); err != nil || len(settings.itemsOf("handlers")) != 2 {
				t.Fatalf("got %+v, %v", settings, err)
			}
			synctest.Test(t, func(t *testing.T) {
				test.change()
				settings, err := f.Reread()
				time.Sleep(time.Minute) // lets the writer finish
				if refused := err != nil; refused != (test.want == 0) || !refused && len(settings.itemsOf("handlers")) != max(0, test.want) {
					t.Errorf("got %d handlers and %v, want %d", len(settings.itemsOf("handlers")), err, test.want)
				}
				write(whole)
				if settings, err := f.Reread(); err != nil || len(settings.itemsOf("handlers")) != 2 {
					t.Errorf("got %+v (%v) when the file is whole again, want 2 handlers", settings, err)
				}
			})
		})
	}
}

// A file that is missing or empty at startup may still be so at a reload.
func TestInitiallyEmptySettingsMayStayEmpty(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	at := homedir.Home(t.TempDir())
	f := NewFiles(at, nil)
	for range 2 {
		if _, err := f.Read(); err != nil {
			t.Error(err)
		}
		if _, err := f.Reread(); err != nil {
			t.Error(err)
		}
		requireNoError(t, os.WriteFile(at.Config(), []byte("# nothing\n"), 0o600))
	}
	if _, err := NewFiles(at, []string{filepath.Join(string(at), "other.yaml")}).Reread(); err == nil {
		t.Error("a file that was named need not exist")
	}
}

// A package can add or remove a handler by adding or removing a file.
func TestFilesOfAFolderAreMergedAsInSerf(t *testing.T) {
	at := homedir.Home(t.TempDir())
	write := func(name, content string) {
		t.Helper()
		requireNoError(t, os.WriteFile(filepath.Join(string(at), name), []byte(content), 0o600))
	}
	requireNoError(t, os.MkdirAll(filepath.Join(at.ConfigDir(), "deeper"), 0o700))
	write("config.yaml", "profile: lan\ntag: {role: web, zone: a}\nevent-handler: [a]\n")
	write("config.d/20-later.yaml", "profile: wan\nevent-handler: [c]\n")
	write("config.d/10-early.json", `{"profile": "local", "tag": {"zone": "b"}, "event-handler": ["b"]}`)
	write("config.d/30.yaml~", "profile: nonsense\n")
	write("config.d/deeper/40.yaml", "profile: nonsense\n")
	f := NewFiles(at, nil)
	handlers := func(s Values) string { return strings.Join(textsOf(s, "event-handler"), "") }
	s, err := f.Read()
	all, _ := s.Parse()
	if err != nil || all.Profile != "wan" || all.Tags["role"]+all.Tags["zone"] != "webb" || handlers(s) != "abc" {
		t.Errorf("got %+v, %v", s, err)
	}
	requireNoError(t, os.Remove(filepath.Join(at.ConfigDir(), "20-later.yaml")))
	if s, err = f.Reread(); err != nil || handlers(s) != "ab" {
		t.Errorf("after a file was removed: got %+v, %v", s, err)
	}
	write("config.d/10-early.json", "")
	if _, err = f.Reread(); err == nil {
		t.Error("a file that is empty now was read")
	}
	write("config.yaml", "prfile: lan\n")
	write("config.d/10-early.json", `{"node_name": "x", "rpc-addr": "127.0.0.1:7"}`)
	s, err = f.Read()
	_, ok := errors.AsType[*Mistakes](err)
	if !ok || s.Text("rpc-addr") != "127.0.0.1:7" || !strings.Contains(err.Error(), `"prfile"`) || !strings.Contains(err.Error(), `"node_name"`) {
		t.Errorf("got %v, want the mistakes of both files, and the rest", err)
	}
}
