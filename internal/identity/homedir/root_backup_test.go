package homedir

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/keyring"
)

// After a kill at any step, the backup or the home has the complete root key, and repeating the command
// succeeds.
func TestKilledMoveLosesNoRoot(t *testing.T) {
	skipIfShort(t)
	h := copyOf(t, homes(t).keeper)
	to := filepath.Join(t.TempDir(), "root.backup")
	order := BackupOptions{Passphrase: []byte(passphrase), WorkFactor: 15, StateDir: h.DefaultStateDir()}
	complete := copyOf(t, h)
	var left []Home
	stop := disk.SetStepHook(func(step string) error {
		if err := complete.Root().checkRootCopy(to, order.Passphrase); err != nil {
			t.Errorf("before %q: %v", step, err)
		}
		left = append(left, copyOf(t, h))
		return nil
	})
	err := h.Root().MoveToBackup(to, order, "", time.Now())
	stop()
	if err != nil || h.HasRoot() || !h.Root().HasCopies() {
		t.Fatalf("got %v; the root is here: %t, and its copy: %t", err, h.HasRoot(), h.Root().HasCopies())
	}
	moved := 0
	for i, at := range left {
		if !at.HasRoot() { // the transaction was already committed
			moved++
			continue
		}
		if err := at.Root().MoveToBackup(to, order, "", time.Now()); err != nil || at.HasRoot() {
			t.Errorf("step %d: again: %v; the root is here: %t", i, err, at.HasRoot())
		}
	}
	if moved == 0 || moved == len(left) {
		t.Errorf("after %d of %d steps the root had been moved, want some", moved, len(left))
	}
	if err := os.Remove(to); err != nil || h.Root().HasCopies() {
		t.Errorf("%v; a copy that is gone is named", err)
	}
}

// RootDir.MoveToBackup must not accept a truncated or corrupted file as a backup.
func TestRootKeyIsKeptIfTheBackupIsDamaged(t *testing.T) {
	skipIfShort(t)
	h := copyOf(t, homes(t).keeper)
	order := BackupOptions{Passphrase: []byte(passphrase), WorkFactor: 15, StateDir: h.DefaultStateDir()}
	sealed, err := h.Backup(order, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	flipped := bytes.Clone(sealed)
	flipped[len(flipped)/2] ^= 1
	for what, content := range map[string][]byte{"half": sealed[:len(sealed)/2], "a flipped bit": flipped, "nothing": nil} {
		to := filepath.Join(t.TempDir(), "root.backup")
		if err := WriteBackup(to, content); err != nil {
			t.Fatal(err)
		}
		if err := h.Root().MoveToBackup(to, order, "", time.Now()); !errors.Is(err, keyring.ErrDamaged) && !errors.Is(err, keyring.ErrForeign) || !h.HasRoot() {
			t.Errorf("%s: got %v; the root is here: %t", what, err, h.HasRoot())
		}
	}
}

// The test simulates a command that is killed while it uses the root key from a backup.
func TestStartOfTheAgentRemovesABorrowedRoot(t *testing.T) {
	skipIfShort(t)
	h := copyOf(t, homes(t).keeper)
	to := filepath.Join(t.TempDir(), "root.backup")
	order := BackupOptions{Passphrase: []byte(passphrase), WorkFactor: 15, StateDir: h.DefaultStateDir()}
	if err := h.Root().MoveToBackup(to, order, "", time.Now()); err != nil {
		t.Fatal(err)
	}
	backup, err := os.Open(to)
	if err != nil {
		t.Fatal(err)
	}
	defer backup.Close()
	err = h.Root().Borrow(RestoreOptions{Source: backup, Passphrase: []byte(passphrase)}, func() error {
		killed := copyOf(t, h)
		if err := killed.Recover(killed.DefaultStateDir()); err != nil || killed.HasRoot() {
			t.Errorf("after a kill: %v; the root is here: %t", err, killed.HasRoot())
		}
		return nil
	})
	if err != nil || h.HasRoot() {
		t.Errorf("got %v; the root is here: %t", err, h.HasRoot())
	}
}
