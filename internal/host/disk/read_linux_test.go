package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Threat L07: root reads files in the folders of other users.
func TestUntrustedFileMustBeRegularAndSmall(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(
		os.WriteFile("file", []byte("text"), 0o600),
		os.Symlink("file", "link"),
		syscall.Mkfifo("pipe", 0o600),
		os.WriteFile("sparse", nil, 0o600),
		os.Truncate("sparse", maxUntrustedFile+1),
	)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := ReadUntrusted("file"); string(got) != "text" || err != nil {
		t.Errorf("got %q (%v), want the text of the file", got, err)
	}
	for name, want := range map[string]error{
		"link": ErrNotRegular, "pipe": ErrNotRegular, "sparse": syscall.EFBIG, "missing": fs.ErrNotExist,
	} {
		if _, err := ReadUntrusted(name); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
}

// Threat L07: after the chown, the new owner of a staged file can replace it, even in a sticky folder.
func TestPermissionsAreNotCopiedThroughALink(t *testing.T) {
	dir := t.TempDir()
	target, link := filepath.Join(dir, "target"), filepath.Join(dir, "link")
	if err := errors.Join(os.WriteFile(target, nil, 0o600), os.Symlink(target, link)); err != nil {
		t.Fatal(err)
	}
	former, err := os.Stat(target)
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]error{target: nil, link: syscall.ELOOP} {
		if err := copyPermissions(path, former); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", path, err, want)
		}
	}
}
