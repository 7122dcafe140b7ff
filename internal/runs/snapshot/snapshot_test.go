package snapshot

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// The field names must match `members --json` and `info --json`, because programs parse both.
func TestSnapshotIsReadWholeOrNotAtAll(t *testing.T) {
	path := filepath.Join(t.TempDir(), "members.json")
	if _, err := Read(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a file: got %v, want fs.ErrNotExist", err)
	}
	const text = `{"members":[{"name":"web-1","addr":"192.0.2.1","port":7946,"status":"alive","tags":{"role":"web"}}],
		"info":{"agent":{"name":"web-1"}}}`
	want := Snapshot{
		Members: []Member{{Name: "web-1", Addr: "192.0.2.1", Port: 7946, Status: "alive", Tags: map[string]string{"role": "web"}}},
		Info:    map[string]map[string]string{"agent": {"name": "web-1"}},
	}
	for content, want := range map[string]Snapshot{
		text:                  want,
		text[:len(text)-1]:    {},
		"":                    {},
		text[:80] + `]} junk`: {},
		strings.Replace(text, "7946", "79460", 1): {}, // valid JSON, but the port is out of range
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := Read(path)
		if !reflect.DeepEqual(got, want) || (err == nil) != (want.Members != nil) {
			t.Errorf("%s: got %+v and %v, want %+v", content, got, err, want)
		}
	}
}
