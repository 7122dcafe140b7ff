//go:build unix

package watchcmd

import (
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
)

// writeList replaces the file of a list, as `members --write` does.
func writeList(t *testing.T, file string) {
	t.Helper()
	e := &cli.Env{Stdout: io.Discard, Stderr: io.Discard}
	check(t, printList(e, hostListFlags{line: "{name}", path: file}, []cluster.Member{{Name: "web-1", Addr: "192.0.2.1", Status: "alive"}}))
}

// A program such as Prometheus may need the file's group to read the list.
func TestListKeepsOwnerGroupAndModeOfItsFile(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to change the owner of a file")
	}
	file := filepath.Join(t.TempDir(), "members.yml")
	check(t, os.WriteFile(file, nil, 0o600))
	check(t, os.Chown(file, 1, 2))
	check(t, os.Chmod(file, 0o640))
	writeList(t, file)
	info, err := os.Stat(file)
	check(t, err)
	if now := info.Sys().(*syscall.Stat_t); now.Uid != 1 || now.Gid != 2 || info.Mode() != 0o640 {
		t.Errorf("the file belongs to %d:%d with mode %s, want 1:2 and -rw-r-----", now.Uid, now.Gid, info.Mode())
	}
}

func TestListIsWrittenToTheTargetOfALink(t *testing.T) {
	dir := t.TempDir()
	file, link := filepath.Join(dir, "members.yml"), filepath.Join(dir, "link.yml")
	check(t, os.WriteFile(file, nil, 0o644))
	check(t, os.Symlink("members.yml", link))
	writeList(t, link)
	if content, err := os.ReadFile(file); err != nil || string(content) != "web-1\n" {
		t.Errorf("the file that the link leads to has %q (%v), want the list", content, err)
	}
	if info, err := os.Lstat(link); err != nil || info.Mode()&os.ModeSymlink == 0 {
		t.Errorf("got %v (%v), want a symbolic link", info, err)
	}
}

func TestListIsNotWrittenThroughALinkOfAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to change the owner of a link")
	}
	dir := t.TempDir()
	file, link := filepath.Join(dir, "precious"), filepath.Join(dir, "members.yml")
	check(t, os.WriteFile(file, []byte("before"), 0o600))
	check(t, os.Symlink(file, link))
	check(t, os.Lchown(link, 1, 1))
	err := updateListFile(&cli.Env{Stdout: io.Discard, Stderr: io.Discard}, link, "web-1\n", "")
	if content, _ := os.ReadFile(file); err == nil || string(content) != "before" {
		t.Errorf("got the error %v and the content %q, want an error and the former content", err, content)
	}
}
