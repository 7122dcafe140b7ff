package homedir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// newFoundingWithBackup returns a laptop with an unfinished founding, and the path of that founding's backup.
func newFoundingWithBackup(t *testing.T) (h Home, path string) {
	t.Helper()
	skipIfShort(t)
	h = Home(filepath.Join(t.TempDir(), "laptop"))
	if err := h.InitLaptop(t.Context(), request("demo", "web-1"), "root@web-1", time.Now()); err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(t.TempDir(), "demo.backup")
	if err := writeFoundingBackup(h, path); err != nil {
		t.Fatal(err)
	}
	return h, path
}

func writeFoundingBackup(h Home, path string) error {
	return h.WriteFoundingBackup(path, BackupOptions{Passphrase: []byte(passphrase), WorkFactor: 15}, time.Now())
}

func TestFoundingReplacesItsOwnBackupAndNoOtherFile(t *testing.T) {
	h, path := newFoundingWithBackup(t)
	folder := filepath.Dir(path)
	if err := os.WriteFile(path+".new", []byte("another backup"), 0o600); err != nil {
		t.Fatal(err)
	}
	before := snapshotTree(t, folder)
	if err := writeFoundingBackup(h, path+".new"); !errors.Is(err, os.ErrExist) {
		t.Errorf("got %v for a foreign file, want %v", err, os.ErrExist)
	}
	wantUnchanged(t, folder, before)

	// That refusal has recorded the hash of a backup that never arrived, as a crash before the rename does.
	if err := writeFoundingBackup(h, path); err != nil {
		t.Fatal(err)
	}
	if err := h.Root().checkRootCopy(path, []byte(passphrase)); err != nil {
		t.Error(err)
	}
	after := snapshotTree(t, folder)
	if after["demo.backup"] == before["demo.backup"] {
		t.Error("got the previous backup, want a new backup")
	}
	before["demo.backup"] = after["demo.backup"]
	wantUnchanged(t, folder, before)
}

func TestFoundingKeepsABackupWhoseRootKeyHasLeftTheHome(t *testing.T) {
	h, path := newFoundingWithBackup(t)
	before := snapshotTree(t, filepath.Dir(path))
	if err := h.Root().MoveToBackup(path, BackupOptions{Passphrase: []byte(passphrase)}, "", time.Now()); err != nil {
		t.Fatal(err)
	}
	if err := writeFoundingBackup(h, path); !errors.Is(err, ErrMissing) {
		t.Errorf("got %v without a root key, want %v", err, ErrMissing)
	}

	// The home gets another root key, as after a rotation.
	for _, name := range []string{fileRootKey, fileRootCert, fileBundle} {
		copyFile(t, h, homes(t).foreignHome, name)
	}
	if err := writeFoundingBackup(h, path); !errors.Is(err, os.ErrExist) {
		t.Errorf("got %v with another root key, want %v", err, os.ErrExist)
	}
	wantUnchanged(t, filepath.Dir(path), before)
}

func TestEndedFoundingNeverReopens(t *testing.T) {
	h, path := newFoundingWithBackup(t)
	setDeadline := func(wait time.Duration) error {
		return h.UpdateFounding(func(f *Founding) { f.Deadline = time.Now().Add(wait) })
	}
	if err := setDeadline(-time.Second); err != nil {
		t.Fatal(err)
	}
	if err := setDeadline(time.Hour); !errors.Is(err, ErrFoundingEnded) || h.IsFoundingBackup(path) {
		t.Errorf("got %v after the deadline, want %v and no replaceable backup", err, ErrFoundingEnded)
	}
	if err := h.EndFounding(); err != nil || homeFileExists(h.filePath(fileFounding)) {
		t.Errorf("got %v, want the removal of the expired file", err)
	}
}
