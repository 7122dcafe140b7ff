package homedir

import (
	"crypto/sha256"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

func TestCheckNamesAllMissingAndUnsafeFilesAtOnce(t *testing.T) {
	h := copyOf(t, homes(t).node)
	if err := h.Node().Check("", Unlock{}, false, time.Now()); err != nil {
		t.Fatalf("a good home: %v", err)
	}
	if err := errors.Join(
		os.Remove(h.filePath(fileNodeCred)), os.Remove(h.filePath(fileAgreementKey)),
		os.Chmod(h.filePath(fileSigningKey), 0o644), os.Chmod(h.filePath(fileUnlock), 0o640), os.Chmod(h.filePath(fileBundle), 0o666),
	); err != nil {
		t.Fatal(err)
	}
	err := h.Node().Check("", Unlock{}, false, time.Now())
	for _, name := range []string{fileNodeCred, fileAgreementKey, fileSigningKey, fileUnlock, fileBundle} {
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("got %v, want %s in it", err, name)
		}
	}
}

// A state directory may contain the keyring of a previous home. Startup replaces that keyring, but NodeDir.Check
// must not.
func TestCheckChangesNothingInAStateDirectory(t *testing.T) {
	f := homes(t)
	dir := t.TempDir()
	for _, folder := range []string{"node", "state", "runner"} {
		if err := os.Mkdir(filepath.Join(dir, folder), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	copyFile(t, Home(dir), f.foreignHome, fileKeyring)
	before := snapshotTree(t, dir)
	if err := f.node.Node().Check(dir, Unlock{}, false, time.Now()); err != nil {
		t.Error(err)
	}
	if after := snapshotTree(t, dir); !maps.Equal(before, after) {
		t.Errorf("was %v, is %v", before, after)
	}
}

func TestCheckRefusesTheStateOfAnotherCluster(t *testing.T) {
	f := homes(t)
	h := copyOf(t, f.node)
	trust, err := f.foreignHome.loadTrust()
	if err != nil {
		t.Fatal(err)
	}
	cluster := trust.Cluster()
	sum := sha256.Sum256(cluster[:]) // checksum of a state file without content
	file := slices.Concat([]byte("sgkept1\n"), cluster[:], sum[:])
	if err := errors.Join(os.MkdirAll(h.DefaultStateDir().State(), 0o700), os.WriteFile(filepath.Join(h.DefaultStateDir().State(), "clocks"), file, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := h.Node().Check("", Unlock{}, false, time.Now()); !errors.Is(err, pki.ErrForeign) {
		t.Errorf("got %v, want %v", err, pki.ErrForeign)
	}
}
