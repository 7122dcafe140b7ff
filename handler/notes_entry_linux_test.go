package handler

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
	"github.com/secgossip/secgossip/internal/test/fixture"
)

// newServiceCache returns a closed folder of user 4321 with the subfolder a, in a folder of root.
func newServiceCache(t *testing.T) string {
	fixture.NeedRoot(t)
	cache := filepath.Join(folder(t), "cache")
	for _, path := range []string{cache, cache + "/a"} {
		mkdir(t, path, 0o700)
		if err := os.Chown(path, 4321, 4321); err != nil {
			t.Fatal(err)
		}
	}
	return cache
}

func TestEntryNamesTheOwnerAndTheFolderOfAService(t *testing.T) {
	cache := newServiceCache(t)
	write(t, cache+".secret", "", 0o600)
	const whole = `[{name: job, user: 4321, writable: ["CACHE"]}]`
	for _, test := range []struct{ user, stderr, want string }{
		{"", "rm: cannot remove 'CACHE/*'", whole},
		{"", "rm: cannot remove 'CACHE/a/file'", whole},
		{"", "find: ‘CACHE’", whole},
		{"", "touch: cannot touch 'CACHE/new'", whole},
		{"", "cat: CACHE/a/file", "[{name: job, user: 4321}]"},
		{"4321", "find: cannot delete ‘CACHE/a/file’", `[{name: job, writable: ["CACHE"]}]`},
		{"", "cat: CACHE/private/key", ""},
		{"", "job: line 2: CACHE.secret", ""},
	} {
		stderr := strings.ReplaceAll(test.stderr, "CACHE", cache) + ": Permission denied\n"
		spec := Spec{Name: "job", LacksEntry: true, Settings: Settings{User: test.user}}
		result := sandbox.Result{Stderr: Output{Head: []byte(stderr)}}
		notes := strings.Join(entryNotes(spec, Event{}, result, []string{cache + "/private"}), "\n")
		if _, got, _ := strings.Cut(strings.ReplaceAll(notes, cache, "CACHE"), "handlers: "); got != test.want {
			t.Errorf("%s: got the entry %q, want %q", test.stderr, got, test.want)
		}
	}
}

func TestWritablePathOfAServiceGetsNoChown(t *testing.T) {
	needConfinement(t)
	cache := newServiceCache(t)
	for _, path := range []string{cache, cache + "/a", filepath.Dir(cache)} {
		_, err := New(Config{
			Specs: []Spec{everyEvent("true")}, Settings: Settings{Writable: []string{path}}, ScratchRoot: folder(t),
		})
		if err == nil || !strings.Contains(err.Error(), "user: 4321") || strings.Contains(err.Error(), "chown") {
			t.Errorf("%s: got %v, want the advice user: 4321, and no chown", path, err)
		}
	}
	launch(t, Config{Specs: []Spec{everyEvent("true")}, Settings: Settings{User: "4321", Writable: []string{cache}}})
}

func TestOnlyARefusedWriteSuggestsWritable(t *testing.T) {
	for line, isWrite := range map[string]bool{
		"cat: /srv/x":                                 false,
		"cat: x":                                      false,
		"/usr/bin/grep: /srv/x":                       false,
		"cp: cannot open '/srv/x' for reading":        false,
		"sed: can't read /srv/x":                      false,
		"ls: cannot open directory '/srv/x'":          false,
		"/x/job: 2: cannot open /srv/x":               false,
		"/x/job: 2: /srv/program":                     false,
		"/x/job: 2: cannot create /srv/x":             true,
		"/x/cat: line 2: /srv/x":                      true,
		"cp: cannot create regular file '/srv/x'":     true,
		"cat: /srv/x: Permission denied\ntee: /srv/x": true,
	} {
		result := sandbox.Result{Stderr: Output{Head: []byte(line + ": Permission denied\n")}}
		notes, _ := collectNotes(result, func() []string { return nil })
		notes = append(notes, entryNotes(Spec{Name: "job", LacksEntry: true}, Event{}, result, nil)...)
		if got := strings.Join(notes, "\n"); got == "" || strings.Contains(got, "writable") != isWrite {
			t.Errorf("%s: got %q, want a note, with writable: %t", line, got, isWrite)
		}
	}
}

func TestEntryExtendsNoDeadlineOfAQuery(t *testing.T) {
	for remaining, want := range map[time.Duration]bool{-time.Second: false, time.Hour: true} {
		query := Event{Kind: KindQuery, Deadline: time.Now().Add(remaining)}
		notes := entryNotes(Spec{Name: "job", LacksEntry: true}, query, sandbox.Result{Err: ErrTimeout}, nil)
		got := strings.Join(append(notes, timeoutNote(query, DefaultTimeout, false)), "\n")
		if strings.Contains(got, "timeout: LIMIT") != want || strings.Contains(got, "--timeout") == want {
			t.Errorf("%v before the deadline: got %q, want the setting instead of the flag: %t", remaining, got, want)
		}
	}
}

func TestWorkAsRootGetsAnEntryWithAnAction(t *testing.T) {
	result := sandbox.Result{Stderr: Output{Head: []byte("Failed to restart nginx.service: Access denied\n")}}
	got := strings.Join(entryNotes(Spec{Name: "handlers/job", LacksEntry: true}, Event{}, result, nil), "\n")
	if want := "{actions: {NAME: 'COMMAND'}, handlers: [{name: job, actions: [NAME]}]}"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
