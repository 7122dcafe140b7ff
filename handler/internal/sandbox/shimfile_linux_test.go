package sandbox

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestShimOfAnotherBuildIsNotStarted(t *testing.T) {
	content := read(t, install(t, "/bin/true"))
	path := write(t, filepath.Join(folder(t), smallShimName), content, 0o755)
	hash := sha256.Sum256([]byte(content))
	sum := hex.EncodeToString(hash[:])

	same, err := openChecked(path, sum)
	if err != nil {
		t.Fatal(err)
	}
	defer same.file.Close()
	if !same.isUnchanged() {
		t.Error("it counts as changed, though it was not modified")
	}
	if err := os.Chtimes(path, time.Time{}, time.Now().Add(time.Second)); err != nil {
		t.Fatal(err)
	}
	if same.isUnchanged() {
		t.Error("it counts as unchanged after a modification")
	}

	if _, err := openChecked(path, strings.Repeat("0", 64)); err == nil || !strings.Contains(err.Error(), "another build") {
		t.Errorf("got %v for another build", err)
	}
	if _, err := openChecked(path, ""); err == nil {
		t.Error("a program that was built alone takes any shim")
	}
}

func TestShimThatOthersCanExchangeIsNotStarted(t *testing.T) {
	path := write(t, filepath.Join(folder(t), smallShimName), read(t, install(t, "/bin/true")), 0o777)
	var unsafe *UnsafeError
	if _, err := openChecked(path, ""); !errors.As(err, &unsafe) {
		t.Errorf("got %v, want an UnsafeError", err)
	}
}

// Unpacking an archive with umask 077 produces such a shim. The agent then uses its own executable as the
// shim.
func TestShimThatHandlersCannotExecuteIsNotStarted(t *testing.T) {
	needRoot(t)
	content := read(t, install(t, "/bin/true"))
	sum := sha256.Sum256([]byte(content))
	path := write(t, filepath.Join(folder(t), smallShimName), content, 0o700)
	if _, err := openChecked(path, hex.EncodeToString(sum[:])); err == nil {
		t.Error("a shim of mode 0700 was accepted, and no handler of another user would start")
	}
	if err := os.Chmod(path, 0o755); err != nil {
		t.Fatal(err)
	}
	checked, err := openChecked(path, hex.EncodeToString(sum[:]))
	if err != nil {
		t.Fatal(err)
	}
	defer checked.file.Close()
	if err := os.Chmod(path, 0o700); err != nil {
		t.Fatal(err)
	}
	if checked.isUnchanged() {
		t.Error("the shim counts as unchanged after chmod 0700")
	}
}
