package disk

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// A temporary read error must not roll back a committed transaction.
func TestTransactionKeepsTemporarilyUnreadableFiles(t *testing.T) {
	folder := newFolder(t)
	steps, killed := crashSnapshots(t, func() error { return transact(folder) }, folder)
	at := killed[slices.IndexFunc(steps, func(step string) bool { return strings.HasPrefix(step, "move") })]
	leased, err := os.OpenFile(filepath.Join(at, "ca/key"+StagedSuffix), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	// A nonblocking open of a leased file fails with EAGAIN.
	const setLease = 1024
	if _, _, failed := syscall.Syscall(syscall.SYS_FCNTL, leased.Fd(), setLease, syscall.F_WRLCK); failed != 0 {
		missing.Skipf(t, "leasing a file: %v", failed)
	}
	if err := Recover(at); !errors.Is(err, syscall.EAGAIN) {
		t.Errorf("got %v, want %v", err, syscall.EAGAIN)
	}
	if got := filepath.Base(Locate(at, "ca/key")); got != "key"+StagedSuffix {
		t.Errorf("a reader is sent to %s", got)
	}
	leased.Close()
	if err := Recover(at); err != nil {
		t.Error(err)
	}
	if got := contents(t, at); !maps.Equal(got, after) {
		t.Errorf("got %q, want %q", got, after)
	}
}
