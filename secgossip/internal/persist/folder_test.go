package persist

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"testing"

	"github.com/secgossip/secgossip/pki"
)

func TestEveryCorruptionOfAStateFileIsDetected(t *testing.T) {
	folder := Folder{Path: t.TempDir(), Cluster: pki.ClusterID{7}}
	if err := folder.Write("file", []byte("content")); err != nil {
		t.Fatal(err)
	}
	raw, err := os.ReadFile(folder.File("file"))
	if err != nil {
		t.Fatal(err)
	}
	refused := func(what string, harmed []byte) {
		t.Helper()
		if err := os.WriteFile(folder.File("file"), harmed, 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := folder.Read("file", 7); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: got %q, %v", what, got, err)
		}
	}
	for i := range raw {
		refused("truncated", raw[:i])
		flipped := bytes.Clone(raw)
		flipped[i] ^= 1
		refused("flipped", flipped)
	}
	refused("longer", append(bytes.Clone(raw), 0))
	longer := []byte("content+")
	refused("longer than it may be, and whole", append(Header(folder.Cluster, longer), longer...))
}

// A damaged file is renamed. An unreadable file may be intact, so it stays in place and Load fails.
func TestOnlyADamagedFileIsPutAside(t *testing.T) {
	for claim, test := range map[string]struct {
		make func(path string) error
		left string
		ok   bool
	}{
		"damaged":     {func(path string) error { return os.WriteFile(path, []byte("x"), 0o600) }, "file.bad", true},
		"not to read": {func(path string) error { return os.Symlink("file", path) }, "file", false}, // a symlink loop
	} {
		folder := Folder{Path: t.TempDir(), Cluster: pki.ClusterID{7}, Logger: slog.New(slog.DiscardHandler)}
		if err := test.make(folder.File("file")); err != nil {
			t.Fatal(err)
		}
		err := folder.Load("file", 7, func([]byte) error { return nil })
		if _, leftErr := os.Lstat(folder.File(test.left)); (err == nil) != test.ok || leftErr != nil {
			t.Errorf("%s: got %v; %v", claim, err, leftErr)
		}
	}
}

func TestFolderWithoutAPathKeepsNothing(t *testing.T) {
	var folder Folder
	if err := errors.Join(folder.Write("file", nil), folder.Remove("file")); err != nil {
		t.Error(err)
	}
	if _, err := folder.Read("file", 7); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want %v", err, fs.ErrNotExist)
	}
}
