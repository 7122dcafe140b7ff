package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// contents returns the content of each file below folder, by relative path.
func contents(t *testing.T, folder string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	err := fs.WalkDir(os.DirFS(folder), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(folder, name))
		all[name] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// before and after are the contents of the test folder before and after the transaction change.
var (
	before = map[string]string{"bundle": "old roots", "ca/key": "old key", "ca/next": "new key", "mine": "not in it"}
	after  = map[string]string{"bundle": "new roots", "ca/key": "new key", "node/cert": "new certificate", "mine": "not in it"}
	change = []File{
		{Name: "bundle", Content: []byte("new roots")}, {Name: "ca/key", Content: []byte("new key")}, {Name: "ca/next"},
		{Name: "node/cert", Content: []byte("new certificate")}, {Name: "ca/missing"},
	}
)

func newFolder(t *testing.T) string {
	t.Helper()
	folder := newTempDir(t)
	if err := os.Mkdir(filepath.Join(folder, "ca"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, content := range before {
		path := filepath.Join(folder, name)
		if err := errors.Join(os.WriteFile(path, []byte(content), 0o640), os.Chmod(path, 0o640)); err != nil {
			t.Fatal(err)
		}
	}
	return folder
}

func transact(folder string) error {
	return Transact(folder, func() ([]File, error) { return change, nil })
}

// readViaLocate returns the contents that a reader finds through Locate.
func readViaLocate(folder string) map[string]string {
	found := make(map[string]string)
	for _, all := range []map[string]string{before, after} {
		for name := range all {
			if content, err := os.ReadFile(Locate(folder, name)); err == nil {
				found[name] = string(content)
			}
		}
	}
	return found
}

// crashSnapshots calls run and copies the folder before each transaction step. It returns the step names and
// the copies.
func crashSnapshots(t *testing.T, run func() error, folder string) (steps, killed []string) {
	t.Helper()
	stop := SetStepHook(func(step string) error {
		to := filepath.Join(newTempDir(t), "killed")
		steps, killed = append(steps, step), append(killed, to)
		return os.CopyFS(to, os.DirFS(folder))
	})
	defer stop()
	if err := run(); err != nil {
		t.Fatal(err)
	}
	return steps, killed
}

// After a kill at any step, both a reader and Recover find all old files or all new files.
func TestKilledTransactionLeavesAllOldOrAllNewFiles(t *testing.T) {
	folder := newFolder(t)
	steps, killed := crashSnapshots(t, func() error { return transact(folder) }, folder)
	if got := contents(t, folder); !maps.Equal(got, after) {
		t.Fatalf("got %q, want %q", got, after)
	}
	commit := slices.Index(steps, "commit")
	for i, at := range killed {
		want := before
		if i > commit {
			want = after
		}
		if got := readViaLocate(at); !maps.Equal(got, want) {
			t.Errorf("killed before %q: a reader finds %q, want %q", steps[i], got, want)
		}
		moreSteps, more := crashSnapshots(t, func() error { return Recover(at) }, at)
		if testing.Short() {
			more = nil
		}
		for j, again := range append(more, at) { // the recovery itself may be killed too
			if err := Recover(again); err != nil {
				t.Error(err)
			}
			if got := contents(t, again); !maps.Equal(got, want) {
				t.Errorf("killed before %q and at step %d of %q: got %q, want %q", steps[i], j, moreSteps, got, want)
			}
		}
	}
	if commit < 0 || len(steps) < 2*len(change) {
		t.Errorf("got the steps %q", steps)
	}
}

// If any step fails, once or permanently, the files are all old or all new.
func TestFailedTransactionLeavesAllOldOrAllNewFiles(t *testing.T) {
	folder := newFolder(t)
	steps, _ := crashSnapshots(t, func() error { return transact(folder) }, folder)
	for i, name := range steps {
		for _, lasting := range []bool{false, true} {
			if lasting && testing.Short() {
				continue
			}
			folder, count := newFolder(t), 0
			stop := SetStepHook(func(string) error {
				count++
				if count == i+1 || lasting && count > i {
					return syscall.ENOSPC
				}
				return nil
			})
			err := transact(folder)
			stop()
			if !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("%s: got %v, want %v", name, err, syscall.ENOSPC)
			}
			got, want := readViaLocate(folder), before
			if i > slices.Index(steps, "sync the commit") {
				want = after
			}
			if !maps.Equal(got, want) && !(name == "sync the commit" && maps.Equal(got, after)) { // here both outcomes are valid
				t.Errorf("%s, lasting %v: a reader finds %q, want %q", name, lasting, got, want)
			}
			if err := transact(folder); err != nil {
				t.Errorf("%s: with space: %v", name, err)
			}
			if got := contents(t, folder); !maps.Equal(got, after) {
				t.Errorf("%s: the next attempt leaves %q, want %q", name, got, after)
			}
		}
	}
}

// Only synced data survives a power cut. The sync order must be: list, staged files, commit line, renames.
// Only then may the list be removed.
func TestTransactionSyncsEachStageBeforeTheNext(t *testing.T) {
	folder := newFolder(t)
	steps, _ := crashSnapshots(t, func() error { return transact(folder) }, folder)
	order := []string{"write the list", "sync the list", "sync the folder of the list", "stage", "sync ca", "commit", "sync the commit", "move", "sync ca", "remove the list"}
	at := 0
	for _, want := range order {
		next := slices.IndexFunc(steps[at:], func(step string) bool { return strings.HasPrefix(step, want) })
		if next < 0 {
			t.Fatalf("%q does not come after step %d of %q", want, at, steps)
		}
		at += next
	}
	if last := slices.IndexFunc(steps, func(s string) bool { return strings.HasPrefix(s, "move") }); last < slices.Index(steps, "sync the commit") {
		t.Errorf("a file is moved before the commit is on disk: %q", steps)
	}
}

// A power cut can bring back the list of a finished transaction. Recovery must not change newer files.
func TestListOfAnEndedTransactionChangesNothing(t *testing.T) {
	for name, newer := range map[string]map[string]string{"nothing": {}, "the files": {"bundle": "newer", "ca/next": "newer"}} {
		folder := newFolder(t)
		steps, killed := crashSnapshots(t, func() error { return transact(folder) }, folder)
		list, err := os.ReadFile(filepath.Join(killed[slices.Index(steps, "remove the list")], ListName))
		if err != nil {
			t.Fatal(err)
		}
		for file, content := range newer {
			if err := os.WriteFile(filepath.Join(folder, file), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(folder, ListName), list, 0o600); err != nil {
			t.Fatal(err)
		}
		want := maps.Clone(after)
		maps.Copy(want, newer)
		if got := readViaLocate(folder); !maps.Equal(got, want) {
			t.Errorf("%s changed since: a reader finds %q, want %q", name, got, want)
		}
		if err := Recover(folder); err != nil {
			t.Error(err)
		}
		if got := contents(t, folder); !maps.Equal(got, want) {
			t.Errorf("%s changed since: got %q, want %q", name, got, want)
		}
	}
}

// A replaced file keeps its mode, and a symbolic link still points to the new content.
func TestTransactionKeepsAccessAndLinks(t *testing.T) {
	if isWindows {
		t.Skip("Windows has no modes, and a symbolic link needs a privilege")
	}
	folder, elsewhere := newFolder(t), filepath.Join(newTempDir(t), "bundle")
	if err := errors.Join(os.Rename(filepath.Join(folder, "bundle"), elsewhere), os.Symlink(elsewhere, filepath.Join(folder, "bundle"))); err != nil {
		t.Fatal(err)
	}
	if err := transact(folder); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(elsewhere); string(got) != after["bundle"] {
		t.Errorf("the link leads to %q (%v)", got, err)
	}
	for path, want := range map[string]fs.FileMode{elsewhere: 0o640, filepath.Join(folder, "ca/key"): 0o640, filepath.Join(folder, "node/cert"): 0o600} {
		if info, err := os.Lstat(path); err != nil || info.Mode() != want {
			t.Errorf("%s: got %v (%v), want %v", path, info.Mode(), err, want)
		}
	}
}

// Concurrent transactions in one folder are serialized, and each reads the result of the previous one.
func TestTransactionsTakeTurns(t *testing.T) {
	folder := newTempDir(t)
	count := filepath.Join(folder, "count")
	if err := os.WriteFile(count, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	turns := 20
	if isWindows {
		turns = 3 // Wine is slow, and each transaction waits at most writerTimeout
	}
	failed := make(chan error, turns)
	for range turns {
		go func() {
			failed <- Transact(folder, func() ([]File, error) {
				former, err := os.ReadFile(Locate(folder, "count"))
				return []File{{Name: "count", Content: fmt.Append(former, "x")}}, err
			})
		}()
	}
	for range turns {
		if err := <-failed; err != nil {
			t.Error(err)
		}
	}
	if got := contents(t, folder); len(got) != 1 || len(got["count"]) != turns {
		t.Errorf("got %q, want %d turns", got, turns)
	}
}

func TestLockExcludesWritersButNotReaders(t *testing.T) {
	folder := newTempDir(t)
	holder, err := openTransaction(folder, os.O_CREATE)
	if err != nil {
		t.Fatal(err)
	}
	other, err := os.Open(filepath.Join(folder, ListName))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if lock(other, true, 0) || lock(other, false, 0) {
		t.Error("got a second lock, want none")
	}
	if _, err := io.ReadAll(other); err != nil {
		t.Errorf("got %v, want a readable list", err)
	}
	if err := holder.finishTransaction(); err != nil || !lock(other, true, writerTimeout) {
		t.Errorf("got no lock after the transaction (%v), want the lock", err)
	}
}

// A transaction whose plan fails or changes nothing leaves no files.
func TestTransactionWithoutFilesChangesNothing(t *testing.T) {
	folder := newFolder(t)
	if err := Transact(folder, func() ([]File, error) { return nil, fs.ErrInvalid }); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("got %v, want %v", err, fs.ErrInvalid)
	}
	if err := Transact(folder, func() ([]File, error) { return []File{{Name: "missing"}}, nil }); err != nil {
		t.Error(err)
	}
	if err := Recover(filepath.Join(folder, "missing")); err != nil {
		t.Error(err)
	}
	if got := contents(t, folder); !maps.Equal(got, before) {
		t.Errorf("got %q, want %q", got, before)
	}
}

func TestTransactionRefusesALinkInPlaceOfItsList(t *testing.T) {
	if isWindows {
		t.Skip("a symbolic link needs a privilege on Windows, and Wine only pretends to create it")
	}
	folder := newFolder(t)
	if err := os.Symlink(filepath.Join(t.TempDir(), "elsewhere"), filepath.Join(folder, ListName)); err != nil {
		t.Fatal(err)
	}
	if err := transact(folder); err == nil {
		t.Error("got no error, want a refusal of the link")
	}
}
