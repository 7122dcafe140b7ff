package disk

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/test/disktest"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// The files of a container image are in a lower overlayfs layer, whose folders cannot be renamed.
func TestTransactionReplacesFilesOfALowerLayer(t *testing.T) {
	top := disktest.MountTmpfs(t, "")
	in := func(name string) string { return filepath.Join(top, name) }
	var err error
	for _, name := range []string{"lower/node", "upper", "work", "merged"} {
		err = errors.Join(err, os.MkdirAll(in(name), 0o700))
	}
	err = errors.Join(err, os.WriteFile(in("lower/node/key"), []byte("old"), 0o600),
		syscall.Mount("overlay", in("merged"), "overlay", 0, "lowerdir="+in("lower")+",upperdir="+in("upper")+",workdir="+in("work")))
	defer syscall.Unmount(in("merged"), syscall.MNT_DETACH)
	if err != nil {
		missing.SkipPrivilegedf(t, "no overlay can be mounted here: %v", err)
	}
	err = Transact(in("merged"), func() ([]File, error) {
		return []File{{Name: "node/key", Content: []byte("new")}, {Name: "node/other", Content: []byte("new")}}, nil
	})
	got, readErr := os.ReadFile(in("merged/node/key"))
	if err != nil || readErr != nil || string(got) != "new" {
		t.Errorf("got %q, %v, %v", got, err, readErr)
	}
}
