package watchcmd

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/internal/test/missing"
)

const aclAttribute = "system.posix_acl_access"

// aclWithReader returns the attribute value for the mode 0640 and one additional user who may read.
func aclWithReader() []byte {
	const version, noID = 2, 1<<32 - 1
	const owner, user, group, mask, other = 0x01, 0x02, 0x04, 0x10, 0x20
	acl := binary.LittleEndian.AppendUint32(nil, version)
	for _, entry := range []struct {
		Tag, Rights uint16
		ID          uint32
	}{{owner, 6, noID}, {user, 4, 4321}, {group, 4, noID}, {mask, 4, noID}, {other, 0, noID}} {
		acl, _ = binary.Append(acl, binary.LittleEndian, entry) // the size is fixed
	}
	return acl
}

func TestListKeepsItsACLAndGainsNoOther(t *testing.T) {
	folder := t.TempDir()
	with, without := filepath.Join(folder, "with"), filepath.Join(folder, "without")
	check(t, errors.Join(os.WriteFile(with, nil, 0o640), os.WriteFile(without, nil, 0o640)))
	if err := unix.Setxattr(with, aclAttribute, aclWithReader(), 0); err != nil {
		missing.Skipf(t, "no ACLs here: %v", err)
	}
	writeList(t, with)
	check(t, unix.Setxattr(folder, "system.posix_acl_default", aclWithReader(), 0))
	writeList(t, without)
	for file, want := range map[string][]byte{with: aclWithReader(), without: nil} {
		got := make([]byte, 256)
		size, _ := unix.Getxattr(file, aclAttribute, got)
		got = got[:max(size, 0)]
		if !bytes.Equal(got, want) {
			t.Errorf("%s has the ACL %x, want %x", file, got, want)
		}
	}
}

// mountHosts returns a file that is a mount point on a disk of one page. Only the test's thread sees the mounts.
func mountHosts(t *testing.T, content string) (file string) {
	t.Helper()
	runtime.LockOSThread() // the thread and its mount namespace end with the test
	etc, outside := t.TempDir(), t.TempDir()
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		missing.SkipPrivilegedf(t, "mounting needs root: %v", err)
	}
	check(t, unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	for folder, options := range map[string]string{etc: "", outside: "size=1"} {
		check(t, unix.Mount("test", folder, "tmpfs", 0, options))
		t.Cleanup(func() { unix.Unmount(folder, unix.MNT_DETACH) })
	}
	file = filepath.Join(etc, "hosts")
	check(t, errors.Join(os.WriteFile(file, nil, 0o644), os.WriteFile(outside+"/hosts", []byte(content), 0o644)))
	check(t, unix.Mount(outside+"/hosts", file, "", unix.MS_BIND, ""))
	return file
}

// In a container, /etc/hosts is a mount point, and /etc may be read-only.
func TestListIsWrittenToAMountPoint(t *testing.T) {
	file := mountHosts(t, "a longer list than the next\n")
	e := &cli.Env{Stdout: io.Discard, Stderr: io.Discard}
	expect := func(text, then, want string) {
		t.Helper()
		err := updateListFile(e, file, text, then)
		if got, _ := os.ReadFile(file); string(got) != want || (err == nil) != (text == want) {
			t.Errorf("writing %.20q: got %.20q and %v, want %q", text, got, err, want)
		}
	}
	expect("one\n", "", "one\n")
	expect(strings.Repeat("too large for the disk\n", 10_000), "", "one\n")
	check(t, unix.Mount("", filepath.Dir(file), "", unix.MS_REMOUNT|unix.MS_RDONLY, ""))
	expect("two\n", "true", "two\n")
	expect("three\n", "false", "two\n")
}
