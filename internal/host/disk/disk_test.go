package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// isWindows reports whether the tests run without Unix modes and symbolic links.
const isWindows = runtime.GOOS == "windows"

// newTempDir is like t.TempDir. On Windows it ignores errors of the cleanup, because os.RemoveAll fails under Wine 8.
func newTempDir(t *testing.T) string {
	t.Helper()
	if !isWindows {
		return t.TempDir()
	}
	folder, err := os.MkdirTemp("", "disk")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	return folder
}

func TestReplacedFileIsTheOneThatIsOpen(t *testing.T) {
	path := filepath.Join(newTempDir(t), "file")
	// A temporary file from a crash must not block the write.
	if err := os.WriteFile(path+".new", []byte("half of a"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, content := range []string{"the first", "2nd"} {
		file, err := Replace(path, []byte(content))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := file.WriteAt([]byte("+"), int64(len(content))); err != nil {
			t.Error(err)
		}
		if err := file.Close(); err != nil {
			t.Error(err)
		}
		if got, err := os.ReadFile(path); string(got) != content+"+" {
			t.Errorf("got %q, %v, want %q", got, err, content+"+")
		}
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 && !isWindows {
			t.Errorf("got mode %v, %v, want 0600", info.Mode(), err)
		}
	}
	if _, err := os.Stat(path + ".new"); !os.IsNotExist(err) {
		t.Errorf("got %v, want no temporary file", err)
	}
}

func TestFileThatCannotBeReplacedStaysAsItWas(t *testing.T) {
	path := filepath.Join(newTempDir(t), "file")
	// Renaming a file over a folder fails.
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("x")); err == nil {
		t.Error("a folder was replaced by a file")
	}
	if entries, err := os.ReadDir(filepath.Dir(path)); err != nil || len(entries) != 1 {
		t.Errorf("got %v, %v, want the folder alone", entries, err)
	}
	if err := Write(filepath.Join(path, "missing", "file"), nil); err == nil {
		t.Error("a file was written to a folder that is not there")
	}
}

// If the disk is full at any step, the old file stays intact and no temporary file remains.
func TestFullDiskKeepsTheOldFile(t *testing.T) {
	full := func(path string) error { return &os.PathError{Op: "write", Path: path, Err: syscall.ENOSPC} }
	for name, spoil := range map[string]func(*fileOps){
		"write": func(s *fileOps) {
			s.write = func(f *os.File, b []byte) error { f.Write(b[:len(b)/2]); return full(f.Name()) }
		},
		"sync":   func(s *fileOps) { s.sync = func(f *os.File) error { return full(f.Name()) } },
		"rename": func(s *fileOps) { s.rename = func(from, _ string) error { return full(from) } },
	} {
		path := filepath.Join(newTempDir(t), "kept")
		if err := Write(path, []byte("before")); err != nil {
			t.Fatal(err)
		}
		s := defaultFileOps
		spoil(&s)
		if file, err := s.replace(path, []byte("afterwards")); file != nil || !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("%s: got %v, %v, want %v", name, file, err, syscall.ENOSPC)
		}
		if got, err := os.ReadFile(path); string(got) != "before" {
			t.Errorf("%s: the file holds %q (%v)", name, got, err)
		}
		if left, err := os.ReadDir(filepath.Dir(path)); len(left) != 1 {
			t.Errorf("%s: %q are left (%v)", name, left, err)
		}
		if err := Write(path, []byte("afterwards")); err != nil {
			t.Errorf("%s: with space: %v", name, err)
		}
	}
}

// Another process may create the file between a check and the write.
func TestStagedFileTakesOnlyAFreeName(t *testing.T) {
	noLink := func(from, to string) error { return &os.LinkError{Op: "link", Old: from, New: to, Err: syscall.EPERM} }
	noRename := func(_, _ string) error { return errors.ErrUnsupported }
	for name, create := range map[string]func(StagedFile) error{
		"hard links":  StagedFile.Create,
		"FAT":         func(s StagedFile) error { return s.createWith(noLink, renameExclusive) },
		"FAT by FUSE": func(s StagedFile) error { return s.createWith(noLink, noRename) },
	} {
		t.Run(name, func(t *testing.T) { checkCreatesOnce(t, create) })
	}
}

func checkCreatesOnce(t *testing.T, create func(StagedFile) error) {
	path := filepath.Join(newTempDir(t), "file")
	for i, want := range []error{nil, fs.ErrExist} {
		staged, err := Stage(path, path+".tmp", []byte{byte('1' + i)})
		if err != nil {
			t.Fatal(err)
		}
		if err := create(staged); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		staged.Discard()
	}
	if got, err := os.ReadFile(path); string(got) != "1" {
		t.Errorf("got %q, %v, want the first file", got, err)
	}
	if left, err := os.ReadDir(filepath.Dir(path)); len(left) != 1 {
		t.Errorf("got %v, %v, want one file", left, err)
	}
}

// The content must be synced before the rename, and the folder must be synced before Replace reports success.
func TestFileIsOnDiskBeforeItsNameAndThenItsFolder(t *testing.T) {
	if isWindows {
		t.Skip("Windows cannot sync a folder")
	}
	folder := filepath.Join(newTempDir(t), "folder")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	var did []string
	s := fileOps{
		write: func(f *os.File, b []byte) error { did = append(did, "write"); return defaultFileOps.write(f, b) },
		sync:  func(f *os.File) error { did = append(did, "sync"); return defaultFileOps.sync(f) },
		rename: func(from, to string) error {
			did = append(did, "rename")
			return errors.Join(os.Rename(from, to), os.Rename(folder, folder+".away")) // makes the folder sync fail
		},
	}
	file, err := s.replace(filepath.Join(folder, "file"), []byte("x"))
	if file == nil || !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("got %v, %v, want the file, and that its folder is not on disk", file, err)
	}
	if err := file.Close(); err != nil {
		t.Error(err)
	}
	if got, want := strings.Join(did, " "), "write sync rename"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// WriteNew must not overwrite an existing file or follow a symbolic link.
func TestWriteNewDoesNotOverwrite(t *testing.T) {
	if isWindows {
		t.Skip("a symbolic link needs a privilege on Windows")
	}
	folder := newTempDir(t)
	precious, link := filepath.Join(folder, "precious"), filepath.Join(folder, "link")
	if err := errors.Join(os.WriteFile(precious, []byte("precious"), 0o644), os.Symlink(precious, link)); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{precious, link} {
		if err := WriteNew(path, []byte("secret"), 0o600); !errors.Is(err, fs.ErrExist) {
			t.Errorf("%s: got %v, want %v", filepath.Base(path), err, fs.ErrExist)
		}
		if got, err := os.ReadFile(precious); string(got) != "precious" {
			t.Errorf("%s: afterwards the file holds %q (%v)", filepath.Base(path), got, err)
		}
	}
}
