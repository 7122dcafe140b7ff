//go:build unix

package homedir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/keyring"
)

// fakeFileInfo is an fs.FileInfo with a given mode and owner.
type fakeFileInfo struct {
	fs.FileInfo
	mode  fs.FileMode
	owner uint32
}

func (i fakeFileInfo) Mode() fs.FileMode { return i.mode }
func (i fakeFileInfo) IsDir() bool       { return i.mode.IsDir() }
func (i fakeFileInfo) Sys() any          { return &syscall.Stat_t{Uid: i.owner} }

// folder returns a temporary folder that other users cannot write to, regardless of the umask.
func folder(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestTrustedFilesAreWritableOnlyByRootOrCurrentUser(t *testing.T) {
	const self, other = 1000, 1001
	tests := []struct {
		name string
		info fakeFileInfo
		want string // expected fix in the error; empty if the file is trusted
	}{
		{"ours", fakeFileInfo{mode: 0o644, owner: self}, ""},
		{"ours alone", fakeFileInfo{mode: 0o600, owner: self}, ""},
		{"root's", fakeFileInfo{mode: 0o644, owner: 0}, ""},
		{"root's, executable", fakeFileInfo{mode: 0o755, owner: 0}, ""},
		{"somebody's", fakeFileInfo{mode: 0o644, owner: other}, "chown 1000"},
		{"somebody's alone", fakeFileInfo{mode: 0o400, owner: other}, "chown 1000"},
		{"the group writes", fakeFileInfo{mode: 0o664, owner: self}, "chmod go-w"},
		{"all write", fakeFileInfo{mode: 0o646, owner: self}, "chmod go-w"},
		{"all write root's", fakeFileInfo{mode: 0o666, owner: 0}, "chmod go-w"},
		{"a sticky file", fakeFileInfo{mode: fs.ModeSticky | 0o666, owner: self}, "chmod go-w"},
		{"our folder", fakeFileInfo{mode: fs.ModeDir | 0o755, owner: self}, ""},
		{"an open folder", fakeFileInfo{mode: fs.ModeDir | 0o777, owner: self}, "chmod go-w"},
		{"root's sticky folder", fakeFileInfo{mode: fs.ModeDir | fs.ModeSticky | 0o777, owner: 0}, ""},
		{"somebody's sticky folder", fakeFileInfo{mode: fs.ModeDir | fs.ModeSticky | 0o777, owner: other}, "chown 1000"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			err := checkTrusted("file", test.info, self)
			switch {
			case test.want == "":
				if err != nil {
					t.Errorf("got %v, want no error", err)
				}
			case !errors.Is(err, keyring.ErrPermissions) || !strings.Contains(err.Error(), test.want):
				t.Errorf("got %v, want %v with %q", err, keyring.ErrPermissions, test.want)
			}
		})
	}
}

func TestUnrelatedFolderKeepsItsOwner(t *testing.T) {
	err := checkTrusted(folder(t), fakeFileInfo{mode: fs.ModeDir | 0o755, owner: 1001}, 1000)
	if !errors.Is(err, keyring.ErrPermissions) || strings.Contains(err.Error(), "chown") {
		t.Errorf("got %v, want %v without chown", err, keyring.ErrPermissions)
	}
}

func TestTrustedFileMustBeRegular(t *testing.T) {
	dir := folder(t)
	folder, pipe := filepath.Join(dir, "folder"), filepath.Join(dir, "pipe")
	if err := errors.Join(os.Mkdir(folder, 0o755), syscall.Mkfifo(pipe, 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{folder, pipe, os.DevNull} {
		if _, err := OpenTrusted(path); !errors.Is(err, keyring.ErrPermissions) {
			t.Errorf("%s: got %v, want %v", path, err, keyring.ErrPermissions)
		}
	}
	for _, path := range []string{filepath.Join(dir, "nothing"), filepath.Join(dir, "no", "thing")} {
		if _, err := OpenTrusted(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: got %v, want %v", path, err, fs.ErrNotExist)
		}
	}
}

// OpenTrusted also checks the folder of a link's target.
func TestLinkIntoWorldWritableFolderIsRefused(t *testing.T) {
	dir := folder(t)
	open, file, link := filepath.Join(dir, "open"), filepath.Join(dir, "open", "file"), filepath.Join(dir, "link")
	if err := errors.Join(os.Mkdir(open, 0o755), os.Chmod(open, 0o755), os.WriteFile(file, nil, 0o600), os.Symlink(file, link)); err != nil {
		t.Fatal(err)
	}
	trusted, err := OpenTrusted(link)
	if err != nil {
		t.Fatal(err)
	}
	trusted.Close()
	if err := os.Chmod(open, 0o777); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenTrusted(link); !errors.Is(err, keyring.ErrPermissions) {
		t.Errorf("got %v, want %v", err, keyring.ErrPermissions)
	}
}
