package field

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// tinyDisk moves a folder of a node's home to a file system of 64 KiB. Call it before the agent starts. fill
// uses up all free space, and empty frees it again.
func (f *field) tinyDisk(name, folder string) (fill, empty func()) {
	f.Helper()
	node := filepath.Join(f.PathOf(name), folder)
	f.must(os.MkdirAll(node, 0o700))
	f.must(os.Rename(node, node+".full"))
	f.must(os.Mkdir(node, 0o700))
	if err := syscall.Mount("none", node, "tmpfs", 0, "size=4m,mode=0700"); err != nil {
		missing.SkipPrivilegedf(f.T, "mounting a tmpfs: %v", err)
	}
	f.Cleanup(func() { f.check(syscall.Unmount(node, 0)) })
	f.must(os.CopyFS(node, os.DirFS(node+".full")))
	entries, err := os.ReadDir(node)
	f.must(err)
	for _, entry := range entries { // CopyFS makes the files readable for other users
		f.must(os.Chmod(filepath.Join(node, entry.Name()), 0o600))
	}
	filler := filepath.Join(node, "filler")
	fill = func() {
		f.Helper()
		content := make([]byte, 5<<20)
		f.await(lab.Patience, func(context.Context) error {
			if err := os.WriteFile(filler, content, 0o600); !errors.Is(err, syscall.ENOSPC) {
				return fmt.Errorf("filling the disk of %s: got %w, want it full", name, err)
			}
			// Retry while the agent has a temporary file, because removing that file frees space.
			if left, err := filepath.Glob(filepath.Join(node, "*.new")); err != nil || len(left) > 0 {
				return fmt.Errorf("%s writes %q (%v)", name, left, err)
			}
			return nil
		})
	}
	return fill, func() { f.must(os.Remove(filler)) }
}

// wantWholeFiles checks that no temporary files are left in the folder of the keyring.
func (f *field) wantWholeFiles(name string) {
	f.Helper()
	left, err := filepath.Glob(filepath.Join(f.PathOf(name), "node", "*.tmp-*"))
	if err != nil || len(left) > 0 {
		f.Errorf("%s left %q (%v)", name, left, err)
	}
}

// awaitLogLine waits until exactly one line in a host's log contains all the words.
func (f *field) awaitLogLine(h *host, words ...string) {
	f.Helper()
	f.await(lab.Patience, func(context.Context) error {
		if n := f.countLogLines(h, words...); n != 1 {
			return fmt.Errorf("%s has said %q %d times, want once", h.name, words, n)
		}
		return nil
	})
}

// awaitEpoch waits until the given epoch is a host's primary and only epoch.
func (f *field) awaitEpoch(h *host, number uint64) {
	f.Helper()
	f.await(2*lab.Patience, func(ctx context.Context) error {
		var list struct {
			Epochs []struct {
				Number  uint64
				Primary bool
			}
		}
		if err := f.AskJSON(ctx, &list, operator, h.Node, "keys", "list"); err != nil {
			return err
		}
		if len(list.Epochs) != 1 || list.Epochs[0].Number != number || !list.Epochs[0].Primary {
			return fmt.Errorf("%s holds %+v, want epoch %d alone", h.name, list.Epochs, number)
		}
		return nil
	})
}

// A member with a full disk keeps its current keys and logs the problem. When space is free again, it
// installs the new epoch and stores it on disk.
func TestMemberWithAFullDiskStaysAndFollows(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b", "c")
	fill, empty := f.tinyDisk("b", "node")
	a, b, c := f.add("a", "203.0.113.1/24"), f.add("b", "203.0.113.2/24"), f.add("c", "203.0.113.3/24")
	f.start(a, a.gossipAddr())
	f.start(b, b.gossipAddr(), "--join", a.gossipAddr())
	f.start(c, c.gossipAddr(), "--join", a.gossipAddr())
	f.awaitAlive()
	fill()
	for _, step := range []string{"install", "use"} { // each step waits 20 s for b
		_, err := f.Ask(t.Context(), operator, a.Node, "keys", step)
		if refusal, ok := errors.AsType[*lab.CommandError](err); !ok || refusal.Code != 5 || !strings.Contains(refusal.Stderr, "not reached: b") {
			t.Errorf("keys %s, which b cannot follow, ended with %v, want exit code 5 and its name", step, err)
		}
	}
	f.awaitEpoch(b, 1)
	f.awaitLogLine(b, "level=ERROR", "keyring cannot be written; keeping the current keys")
	if n := f.countLogLines(b, "level=ERROR"); n != 1 {
		t.Errorf("b wrote %d errors, want one", n)
	}
	f.wantWholeFiles("b")
	f.checkEventsArrive("while the disk is full")
	f.await(lab.Patience, func(ctx context.Context) error {
		out, err := f.Ask(ctx, operator, a.Node, "status")
		if want := "WARNING: b: files cannot be written: keyring (no space left on device)"; !strings.Contains(out, want) {
			return fmt.Errorf("status on a: got %w and %s, want %s", err, out, want)
		}
		return nil
	})
	empty()
	f.await(lab.Patience, func(ctx context.Context) error { // refused while b still needs epoch 1
		_, err := f.Ask(ctx, operator, a.Node, "keys", "remove", "1")
		return err
	})
	for _, h := range f.hosts {
		f.awaitEpoch(h, 2)
	}
	f.awaitLogLine(b, "level=INFO", "keyring can be written again")
	f.wantWholeFiles("b")
	f.checkEventsArrive("with space")
	f.must(b.Kill())
	f.must(f.Start(t.Context(), b.Node)) // the new epoch must survive the restart
	f.awaitEpoch(b, 2)
	f.checkNoMemberFailed()
}

// A keeper with a full disk refuses to rotate and gives the reason. No member receives a new epoch.
func TestKeeperWithAFullDiskRefusesToRotate(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b")
	fill, empty := f.tinyDisk("a", "node")
	a, b := f.add("a", "203.0.113.1/24"), f.add("b", "203.0.113.2/24")
	f.start(a, a.gossipAddr())
	f.start(b, b.gossipAddr(), "--join", a.gossipAddr())
	f.awaitAlive()
	fill()
	_, err := f.Ask(t.Context(), operator, a.Node, "keys", "rotate")
	refusal, ok := errors.AsType[*lab.CommandError](err)
	if !ok || refusal.Code != 1 || !strings.Contains(refusal.Stderr, "the keyring cannot be written") ||
		!strings.Contains(refusal.Stderr, "no space left on device") {
		t.Errorf("got %v, want exit code 1 and the reason", err)
	}
	f.awaitEpoch(a, 1)
	f.awaitEpoch(b, 1)
	f.wantWholeFiles("a")
	empty()
	_, err = f.Ask(t.Context(), operator, a.Node, "keys", "rotate")
	f.must(err)
	f.awaitEpoch(a, 2)
	f.awaitEpoch(b, 2)
	f.checkEventsArrive("with space")
}

// An agent with a full state disk refuses tag changes, but still applies revocations and stays a member. It
// reports the unwritten files, and writes them when space is free again.
func TestAgentWithAFullStateDiskReportsItAndStaysAMember(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b", "c")
	fill, empty := f.tinyDisk("b", "state")
	a, b := f.add("a", "203.0.113.1/24"), f.add("b", "203.0.113.2/24")
	f.start(a, a.gossipAddr())
	f.start(b, b.gossipAddr(), "--join", a.gossipAddr())
	f.awaitAlive()
	fill()
	_, err := f.Ask(t.Context(), operator, b.Node, "tags", "--set", "role=web")
	if refusal, ok := errors.AsType[*lab.CommandError](err); !ok || refusal.Code != 1 || !strings.Contains(refusal.Stderr, filepath.Join(f.PathOf("b"), "state", "tags")+".new: no space left on device") {
		t.Errorf("tags: got %v, want exit code 1 and the reason", err)
	}
	_, err = f.Ask(t.Context(), operator, a.Node, "ban", "c")
	if refusal, ok := errors.AsType[*lab.CommandError](err); !ok || refusal.Code != 5 ||
		!strings.Contains(refusal.Stderr, "not reached: b") {
		t.Errorf("ban: got %v, want exit code 5, because b must not confirm an unsaved revocation", err)
	}
	f.await(lab.Patience, func(ctx context.Context) error {
		out, err := f.Ask(ctx, operator, b.Node, "status")
		refusal, ok := errors.AsType[*lab.CommandError](err)
		folder := filepath.Join(f.PathOf("b"), "state")
		if !ok || refusal.Code != 1 || !strings.Contains(out, "files cannot be written: ") || !strings.Contains(out, "revocations (no space left on device)") || !strings.Contains(out, folder) {
			return fmt.Errorf("status: got %w and %s, want exit code 1, the file and %s", err, out, folder)
		}
		if strings.Contains(out+refusal.Stderr, "/proc/") {
			return fmt.Errorf("status names folders by paths that an operator cannot know: %s%w", out, err)
		}
		return nil
	})
	f.awaitLogLine(b, "level=ERROR", "state file cannot be written", "file=revocations", "no space left on device")
	// b refuses an event whose payload needs a new file. Small events fit into the space that its log has reserved.
	_, err = f.Ask(t.Context(), operator, b.Node, "event", "--no-wait", "story", strings.Repeat("x", 2000))
	if refusal, ok := errors.AsType[*lab.CommandError](err); !ok || refusal.Code != 1 || !strings.Contains(refusal.Stderr, "no space left on device") {
		t.Errorf("event: got %v, want exit code 1 and the reason", err)
	}
	f.fire(b, "while the disk is full")
	empty()
	f.checkEventsArrive("with space")
	f.checkEventsArrive("in order", a) // ends the warning if b has run the stored event late
	f.await(lab.Patience, func(ctx context.Context) error {
		_, err := f.Ask(ctx, operator, b.Node, "status")
		return err
	})
	f.awaitLogLine(b, "level=INFO", "state file can be written again", "file=revocations")
	if _, err := os.Stat(filepath.Join(f.PathOf("b"), "state", "revocations")); err != nil {
		t.Error(err)
	}
	f.checkNoMemberFailed()
}
