package disk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/windows"
)

func privateFixOf(t *testing.T, path string) string {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	fix, err := SuggestPrivateFix(file)
	if err != nil {
		t.Fatal(err)
	}
	return fix
}

// openToEveryone lets all users read path and its future content.
func openToEveryone(t *testing.T, path string) {
	t.Helper()
	descriptor, err := windows.SecurityDescriptorFromString("D:(A;OICI;FA;;;WD)")
	if err != nil {
		t.Fatal(err)
	}
	list, _, _ := descriptor.DACL()
	const what = windows.DACL_SECURITY_INFORMATION
	if err := windows.SetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, what, nil, nil, list, nil); err != nil {
		t.Fatal(err)
	}
}

func TestSecretsInAPublicFolderArePrivate(t *testing.T) {
	folder := newTempDir(t)
	openToEveryone(t, folder)
	for name, create := range map[string]func(path string) error{
		"folder": MakePrivateFolder,
		"new":    func(path string) error { return WriteNew(path, nil, 0o600) },
		"bundle": func(string) error { return transact(folder) },
	} {
		path := filepath.Join(folder, name)
		if err := create(path); err != nil {
			t.Fatal(err)
		}
		if fix := privateFixOf(t, path); fix != "" {
			t.Errorf("%s: got the fix %q, want a private file", name, fix)
		}
	}
	public := filepath.Join(folder, "public")
	if err := WriteNew(public, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if fix, want := privateFixOf(t, public), "/remove:g *S-1-1-0 "; !strings.Contains(fix, want) {
		t.Errorf("got the fix %q for a public file, want %q in it", fix, want)
	}
}

func TestPrivateAccessListHasOnlyTheUserAndInheritsNothing(t *testing.T) {
	access, err := privateAccess("")
	user, userErr := currentUser()
	if err = errors.Join(err, userErr); err != nil {
		t.Fatal(err)
	}
	list, _, _ := access.SecurityDescriptor.DACL()
	control, _, _ := access.SecurityDescriptor.Control()
	var entry *windows.ACCESS_ALLOWED_ACE
	if err := windows.GetAce(list, 0, &entry); err != nil {
		t.Fatal(err)
	}
	isUser := user.Equals((*windows.SID)(unsafe.Pointer(&entry.SidStart)))
	if list.AceCount != 1 || !isUser || control&windows.SE_DACL_PROTECTED == 0 {
		t.Errorf("got %s, want a protected list with only %s", access.SecurityDescriptor, user)
	}
}

func TestWriteWaitsForAReader(t *testing.T) {
	path := filepath.Join(newTempDir(t), "file")
	if err := Write(path, []byte("old")); err != nil {
		t.Fatal(err)
	}
	reader, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	attempts, ops := 0, defaultFileOps
	ops.rename = func(from, to string) error {
		return retryWhileInUse(func() error {
			defer reader.Close()
			attempts++
			return os.Rename(from, to)
		})
	}
	file, err := ops.replace(path, []byte("new"))
	if err != nil {
		t.Fatal(err)
	}
	file.Close()
	if got, err := os.ReadFile(path); string(got) != "new" || attempts < 2 {
		t.Errorf("got %q, %v after %d attempts, want %q after a retry", got, err, attempts, "new")
	}
}

func TestFolderHasOneLockAtATime(t *testing.T) {
	folder := newTempDir(t)
	for range 2 {
		lock, err := LockFolder(folder)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := LockFolder(folder); !errors.Is(err, syscall.EWOULDBLOCK) {
			t.Errorf("got %v for a second lock, want %v", err, syscall.EWOULDBLOCK)
		}
		lock.Close()
	}
	if left := contents(t, folder); len(left) > 0 {
		t.Errorf("got the files %q, want none", left)
	}
}
