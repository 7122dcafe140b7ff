package sandbox

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/host/confine"
	"github.com/secgossip/secgossip/internal/test/missing"
)

func TestEachRunFollowsTheLinkOfRoot(t *testing.T) {
	needRoot(t)
	current, private := filepath.Join(folder(t), "current"), writableFolder(t)
	first, second := writableFolder(t), writableFolder(t)
	point := func(target string) {
		_ = os.Remove(current) // missing at first
		symlink(t, target, current)
	}
	point(first)
	program := script(t, "touch "+current+"/new "+first+"/$NAME")
	c := newConfinement(t, Config{Program: program, WritablePaths: []string{current}, PrivatePaths: []string{private}})
	if got := c.Run(t.Context(), newTestRun("early", "")); !got.HasSucceeded() {
		t.Fatalf("got %v and %q, want success", got.Err, got.Stderr)
	}

	point(second)
	got := c.Run(t.Context(), newTestRun("late", ""))
	if inNew, inOld := fileExists(second+"/new"), fileExists(first+"/late"); !inNew || inOld {
		t.Errorf("wrote to the new release: %t, to the old release: %t (%v); want only the new release", inNew, inOld, got.Err)
	}

	point(private)
	if got := c.Run(t.Context(), newTestRun("x", "")); got.HasStarted || !strings.Contains(got.Err.Error(), "agent alone") {
		t.Errorf("link to a private folder: started %t, %v; want a refusal", got.HasStarted, got.Err)
	}
}

func TestLinkThatAnotherUserCanReplaceIsRefused(t *testing.T) {
	needRoot(t)
	shared, below := filepath.Join(folder(t), "shared"), filepath.Join(writableFolder(t), "root's")
	mkdir(t, shared, 0o777|fs.ModeSticky)
	mkdir(t, below, 0o755)
	for _, dir := range []string{writableFolder(t), shared, below} {
		link, chain := filepath.Join(dir, "link"), filepath.Join(folder(t), "chain")
		symlink(t, writableFolder(t), link)
		symlink(t, link, chain)
		for _, path := range []string{link, chain} {
			if got, err := resolveRootOwnedLinks(path); err == nil || !strings.Contains(err.Error(), link) {
				t.Errorf("%s: got %q and %v, want an error that names %s", path, got, err, link)
			}
		}
	}
}

func TestFolderOfAllRunsIsRefusedByNameAndItsSubfolderWorks(t *testing.T) {
	root := folder(t)
	_, err := New(withTestDefaults(Config{ScratchRoot: root, WritablePaths: []string{root}}))
	if err == nil || !strings.Contains(err.Error(), root+"/handlers") || strings.Contains(err.Error(), "reduced") {
		t.Fatalf("got %v, want a subfolder as the fix", err)
	}
	mkdir(t, root+"/handlers", 0o777)
	selfTestLayers(t, newConfinement(t, Config{ScratchRoot: root, WritablePaths: []string{root + "/handlers"}}))
}

// mv would copy the file, so the test uses a hard link, for which the kernel has the same rule.
func TestMoveWithinAWritableFolderIsAtomic(t *testing.T) {
	needNamespaces(t)
	for abi := range min(confine.LandlockABI(), 2) + 1 {
		dir := writableFolder(t)
		text := "cd " + dir + " && mkdir new live && echo x > new/page && ln new/page live/page"
		c := newConfinement(t, Config{Program: script(t, text), WritablePaths: []string{dir}})
		if !c.isolation.hasUserNamespace() {
			missing.Skipf(t, "needs user namespaces")
		}
		c.landlock = abi
		if r := c.Run(t.Context(), newTestRun("x", "")); !r.HasSucceeded() {
			t.Errorf("Landlock ABI %d: exit %d, %v, %s", abi, r.ExitCode, r.Err, r.Stderr)
		}
	}
}
