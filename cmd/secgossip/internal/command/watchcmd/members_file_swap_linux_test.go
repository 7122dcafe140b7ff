package watchcmd

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
)

// swapWithForeignLink creates a link of another user to target, and exchanges it with path until stop is called.
func swapWithForeignLink(t *testing.T, path, target string) (stop func()) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to change the owner of a link")
	}
	link := path + ".other"
	check(t, os.Symlink(target, link))
	check(t, os.Lchown(link, 1, 1))
	ctx, cancel := context.WithCancel(t.Context())
	begun := make(chan struct{})
	var swapper sync.WaitGroup
	swapper.Go(func() {
		close(begun)
		for ctx.Err() == nil {
			_ = unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, link, unix.RENAME_EXCHANGE)
		}
	})
	<-begun
	return func() {
		cancel()
		swapper.Wait()
	}
}

// Threat L07: the owner of the folder replaces the file with a link after the check.
func TestUndoOfAListCopiesNoOtherFile(t *testing.T) {
	if testing.Short() {
		t.Skip("repeats a race many times")
	}
	canary := filepath.Join(t.TempDir(), "canary")
	check(t, os.WriteFile(canary, []byte("canary"), 0o600))
	e := &cli.Env{Stdout: io.Discard, Stderr: io.Discard}
	for try := range 300 {
		file := filepath.Join(t.TempDir(), "members")
		check(t, os.WriteFile(file, []byte("before"), 0o644))
		stop := swapWithForeignLink(t, file, canary)
		_ = updateListFile(e, file, "web-1\n", "false") // refuses the link, or restores the file
		stop()
		for _, path := range []string{file, file + ".other"} {
			info, err := os.Lstat(path)
			check(t, err)
			if text, _ := os.ReadFile(path); info.Mode().IsRegular() && string(text) == "canary" {
				t.Fatalf("try %d: got the canary in a file with the mode %v, want no copy", try+1, info.Mode())
			}
		}
	}
}

// Threat L07: the owner of the folder replaces a link of root after the check of its owner.
func TestListFollowsOnlyTheLinkThatWasChecked(t *testing.T) {
	dir := t.TempDir()
	link, want := filepath.Join(dir, "members"), filepath.Join(dir, "list")
	check(t, os.Symlink(want, link))
	if got, err := followOwnLinks(link); got != want {
		t.Fatalf("got %q (%v), want %q", got, err, want)
	}
	stop := swapWithForeignLink(t, link, filepath.Join(dir, "canary"))
	defer stop()
	for range 20_000 {
		if got, err := followOwnLinks(link); err == nil && got != want {
			t.Fatalf("got %q, want %q or a refusal", got, want)
		}
	}
}
