package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestReplacedFileIsTheOneThatIsOpen(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	// What a crash left behind is in nobody's way.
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
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("got mode %v, %v, want 0600", info.Mode(), err)
		}
	}
	if _, err := os.Stat(path + ".new"); !os.IsNotExist(err) {
		t.Errorf("got %v, want no temporary file", err)
	}
}

func TestFileThatCannotBeReplacedStaysAsItWas(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	// A file does not take the place of a folder.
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

// Wherever replacing a file is cut short by a full disk, the one of before is whole, and
// nothing lies beside it that another attempt could not do without.
func TestFullDiskKeepsTheOldFile(t *testing.T) {
	full := func(path string) error { return &os.PathError{Op: "write", Path: path, Err: syscall.ENOSPC} }
	for name, spoil := range map[string]func(*fileOps){
		"write": func(s *fileOps) {
			s.write = func(f *os.File, b []byte) error { f.Write(b[:len(b)/2]); return full(f.Name()) }
		},
		"sync":   func(s *fileOps) { s.sync = func(f *os.File) error { return full(f.Name()) } },
		"rename": func(s *fileOps) { s.rename = func(from, _ string) error { return full(from) } },
	} {
		path := filepath.Join(t.TempDir(), "kept")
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

// Between a look and the write somebody else may have made the file.
func TestStagedFileTakesOnlyAFreeName(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for i, want := range []error{nil, fs.ErrExist} {
		staged, err := Stage(path, path+".tmp", []byte{byte('1' + i)})
		if err != nil {
			t.Fatal(err)
		}
		if err := staged.Create(); !errors.Is(err, want) {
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

// After a power cut a name leads to the whole of a file: its content is on disk before that, and
// its folder before anybody hears of it.
func TestFileIsOnDiskBeforeItsNameAndThenItsFolder(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "folder")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	var did []string
	s := fileOps{
		write: func(f *os.File, b []byte) error { did = append(did, "write"); return defaultFileOps.write(f, b) },
		sync:  func(f *os.File) error { did = append(did, "sync"); return defaultFileOps.sync(f) },
		rename: func(from, to string) error {
			did = append(did, "rename")
			return errors.Join(os.Rename(from, to), os.Rename(folder, folder+".away")) // so that it cannot be synced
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

// Whatever lies under the name of a new file, a link that leads elsewhere included, is left alone.
func TestWriteNewDoesNotOverwrite(t *testing.T) {
	folder := t.TempDir()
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
