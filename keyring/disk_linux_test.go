package keyring

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/test/disktest"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// The test fills a file system of 64 KiB and frees one page at a time. Until the update fits, the keyring
// stays unchanged in memory and on disk.
func TestFullDiskKeepsTheWholeOldVersion(t *testing.T) {
	folder := t.TempDir()
	if err := syscall.Mount("none", folder, "tmpfs", 0, "size=64k,mode=0700"); err != nil {
		missing.SkipPrivilegedf(t, "mounting a tmpfs: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(folder, 0); err != nil {
			t.Error(err)
		}
	})
	path, l := filepath.Join(folder, "keyring.age"), newTestMachine(t)
	f := must(CreateFile(path, l, newTestKeyring(t, 2)))(t)
	if err := f.Save(); err != nil {
		t.Fatal(err)
	}
	before := must(os.ReadFile(path))(t)
	statement := bytes.Repeat([]byte{'s'}, MaxStatement) // so that a version takes three pages
	change := func(draft *Keyring) error {
		return draft.Install(Epoch{Number: 3, Statement: statement, Secret: newTestSecret(t, 3)})
	}
	filler := filepath.Join(folder, "filler")
	if err := os.WriteFile(filler, make([]byte, 1<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want the disk to be full", err)
	}
	refused, left := 0, must(os.Stat(filler))(t).Size()
	for ; left > 0; left -= int64(os.Getpagesize()) {
		if err := os.Truncate(filler, left); err != nil {
			t.Fatal(err)
		}
		err := f.Update(change)
		if err == nil {
			break
		}
		refused++
		if !errors.Is(err, syscall.ENOSPC) || formatEpochs(f.Keyring()) != "1 2*" || reopenEpochs(t, path, l) != "1 2*" {
			t.Errorf("with %d bytes taken: got %v, %q in memory and %q on disk", left, err, formatEpochs(f.Keyring()), reopenEpochs(t, path, l))
		}
		if !bytes.Equal(must(os.ReadFile(path))(t), before) {
			t.Error("the file has changed")
		}
		wantFiles(t, path, "filler", "keyring.age", "keyring.age.prev")
	}
	if refused == 0 || left <= 0 || formatEpochs(f.Keyring()) != "1 2* 3" || reopenEpochs(t, path, l) != "1 2* 3" {
		t.Errorf("refused %d times, then %q in memory and %q on disk, want some, and then epoch 3 in both",
			refused, formatEpochs(f.Keyring()), reopenEpochs(t, path, l))
	}
}

// A container cannot choose the modes of secrets on volumes.
func TestSecretsOnVolumes(t *testing.T) {
	const readOnly = syscall.MS_REMOUNT | syscall.MS_BIND | syscall.MS_RDONLY
	for _, test := range []struct {
		name     string
		disk     bool // a bind mount instead of a tmpfs
		readOnly bool
		folder   os.FileMode
		mode     os.FileMode
		want     bool
	}{
		{"Kubernetes", false, true, 0o777 | os.ModeSticky, 0o444, true},
		{"Kubernetes with a group", false, true, 0o777 | os.ModeSticky, 0o440, true},
		{"a folder of the host", true, true, 0o755, 0o444, true},
		{"a folder of the host, to be written", true, false, 0o755, 0o444, false},
		{"memory of the host, such as /dev/shm", false, false, 0o777 | os.ModeSticky, 0o444, false},
		{"Kubernetes, from a disk", true, true, 0o777 | os.ModeSticky, 0o444, true},
		{"others may write", false, true, 0o755, 0o666, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			volume, source, kind, flags := t.TempDir(), "none", "tmpfs", uintptr(0)
			if test.disk {
				source, kind, flags = t.TempDir(), "", syscall.MS_BIND
			}
			if err := syscall.Mount(source, volume, kind, flags, ""); err != nil {
				missing.SkipPrivilegedf(t, "mounting a volume: %v", err)
			}
			t.Cleanup(func() {
				if err := syscall.Unmount(volume, 0); err != nil {
					t.Error(err)
				}
			})
			// Create the directory layout of Kubernetes.
			inner := filepath.Join(volume, "..2026", "client")
			path, flat := filepath.Join(volume, "client", "key"), filepath.Join(volume, "key")
			err := errors.Join(os.Chmod(volume, test.folder), os.MkdirAll(inner, 0o755), os.WriteFile(filepath.Join(inner, "key"), []byte("content"), 0o600),
				os.Chmod(filepath.Join(inner, "key"), test.mode), os.Symlink("..2026", filepath.Join(volume, "..data")),
				os.Symlink("..data/client", filepath.Join(volume, "client")), os.Symlink("..data/client/key", flat))
			if test.readOnly {
				err = errors.Join(err, syscall.Mount("", volume, "", readOnly, ""))
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, path := range []string{path, flat} {
				if err := CheckSecretFile(path); (err == nil) != test.want {
					t.Errorf("%s: got %v, want it accepted: %t", path, err, test.want)
				}
			}
		})
	}
}

// /nix/store is a read-only mount that all users can read.
func TestSharedReadOnlyStoreIsNotASecretVolume(t *testing.T) {
	store := t.TempDir()
	path := filepath.Join(store, "home", "key")
	err := errors.Join(os.Mkdir(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o444),
		os.Chmod(store, 0o775|os.ModeSticky), os.Chmod(filepath.Dir(path), 0o755), os.Chmod(path, 0o444))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount(store, store, "", syscall.MS_BIND, ""); err != nil {
		missing.SkipPrivilegedf(t, "mounting: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(store, 0); err != nil {
			t.Error(err)
		}
	})
	if err := syscall.Mount("", store, "", syscall.MS_REMOUNT|syscall.MS_BIND|syscall.MS_RDONLY, ""); err != nil {
		t.Fatal(err)
	}
	if err := CheckSecretFile(path); !errors.Is(err, ErrPermissions) {
		t.Errorf("got %v, want %v", err, ErrPermissions)
	}
}

// A link is followed only if root alone can have created it.
func TestLinksOfOthersAreNotFollowed(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root makes files of others")
	}
	folder := t.TempDir()
	data, link := filepath.Join(folder, "..data"), filepath.Join(folder, "key")
	if err := errors.Join(os.Mkdir(data, 0o700), os.WriteFile(filepath.Join(data, "key"), nil, 0o600), os.Symlink("..data/key", link)); err != nil {
		t.Fatal(err)
	}
	if err := CheckSecretFile(link); err != nil {
		t.Fatalf("a link of root's: %v", err)
	}
	if err := os.Lchown(link, 1000, 1000); err != nil {
		t.Fatal(err)
	}
	if err := CheckSecretFile(link); !errors.Is(err, ErrPermissions) {
		t.Errorf("another's link: got %v, want %v", err, ErrPermissions)
	}
	if err := errors.Join(os.Lchown(link, 0, 0), os.Chmod(folder, 0o777)); err != nil {
		t.Fatal(err)
	}
	if err := CheckSecretFile(link); !errors.Is(err, ErrPermissions) {
		t.Errorf("a folder that everybody writes to: got %v, want %v", err, ErrPermissions)
	}
}

// Root reads the keyring of another user only if root has opened the directory to that user.
func TestRootReadsKeyringOfDelegatedUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root makes files of others")
	}
	path := filepath.Join(t.TempDir(), "keyring.age")
	write(t, path, nil)
	for _, test := range []struct {
		what               string
		user, group, owner int // file's user; group of file and directory; user of the opened file
		want               error
	}{
		{"the user's", 1000, 1000, 1000, nil},
		{"exchanged for another's", 1000, 1000, 1001, ErrPermissions},
		{"a user of root's group", 1000, 0, 1000, ErrPermissions},
	} {
		err := errors.Join(os.Chown(filepath.Dir(path), 0, test.group), os.Chmod(filepath.Dir(path), 0o770|os.ModeSticky), os.Chown(path, test.user, test.group))
		if err != nil {
			t.Fatal(err)
		}
		if err := checkKeyring(path, 0o600, test.owner, 0); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", test.what, err, test.want)
		}
	}
}

// A write must not succeed if a power failure could still remove the new name.
func TestFailedDirectorySyncIsReported(t *testing.T) {
	path, l, f := newTestFile(t, 1)
	if err := disktest.WithoutReading(t, filepath.Dir(path), func() error { return l.WriteFile(path+".new", []byte("secret")) }); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("a new file: got %v, want %v", err, fs.ErrPermission)
	}
	wantFiles(t, path, "keyring.age")
	if err := disktest.WithoutReading(t, filepath.Dir(path), f.Save); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("a keyring: got %v, want %v", err, fs.ErrPermission)
	}
	wantFiles(t, path, "keyring.age", "keyring.age.prev")
}

// An I/O error must not cause a fallback to the previous version. That would restore a retired secret, and
// the next change would lose the latest secret.
func TestFileThatCannotBeReadNowIsNotReplaced(t *testing.T) {
	path, l, f := newTestFile(t, 1)
	if err := f.Save(); err != nil { // so that there is a previous version
		t.Fatal(err)
	}
	for _, busy := range []string{path, path + previousSuffix} {
		// Opening a leased file fails with EAGAIN.
		leased := must(os.OpenFile(busy, os.O_RDWR, 0))(t)
		defer leased.Close()
		if _, err := unix.FcntlInt(leased.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
			missing.Skipf(t, "leasing a file: %v", err)
		}
		again, err := OpenFile(path, l)
		if !errors.Is(err, syscall.EAGAIN) {
			t.Errorf("%s cannot be read: got %v and %v, want %v", filepath.Base(busy), again, err, syscall.EAGAIN)
		}
		if err := errors.Join(leased.Close(), os.RemoveAll(path)); err != nil {
			t.Fatal(err)
		}
	}
}

// The size from Stat is not reliable, because a file may grow, and files in /proc report size 0.
func TestFileOfNoSizeIsReadUpToTheLimit(t *testing.T) {
	for i := range 10 {
		t.Setenv(fmt.Sprint("KEYRING_TEST_FILLER_", i), strings.Repeat("x", 120_000))
	}
	if !inChild(t) {
		return
	}
	_, err := readSealedFile("/proc/self/environ")
	if limit := fmt.Sprint("the limit is ", maxFileSize); !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), limit) {
		t.Errorf("got %v, want %v and %q", err, ErrTooLarge, limit)
	}
}

func TestRootAcceptsTheKeyringInAStricterFolder(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root makes files of others")
	}
	dir := t.TempDir()
	path := filepath.Join(dir, "keyring.age")
	write(t, path, nil)
	for mode, want := range map[os.FileMode]error{
		0o700: nil, 0o750 | os.ModeSticky: nil, 0o770: ErrPermissions, 0o777 | os.ModeSticky: ErrPermissions,
	} {
		if err := errors.Join(os.Chown(dir, 0, 1000), os.Chmod(dir, mode), os.Chown(path, 1000, 1000)); err != nil {
			t.Fatal(err)
		}
		if err := checkKeyring(path, 0o600, 1000, 0); !errors.Is(err, want) {
			t.Errorf("%v: got %v, want %v", mode, err, want)
		}
	}
}
