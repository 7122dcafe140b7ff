package keyring

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/internal/shell"
)

// maxFileSize bounds what is read of any file. The largest of ours, a full
// keyring, is 17 KiB of plaintext and 2 KiB of age header; the rest is for an
// operator who has sealed it again for several recipients.
const maxFileSize = 1 << 20

// CheckSecretFile returns ErrPermissions, with the fix, unless path is a regular
// file, not a symbolic link, that belongs to this process's user or to root and
// that nobody else can read or write. Another error is the operating system's.
//
// Containers are given secrets on volumes, with modes that are not theirs to choose. So a
// file of root's may be read by a group, since root has chosen who is in it; on a read-only
// volume everybody may read; and a link is followed that leads into the folder ..data beside
// it, as Kubernetes makes them.
//
// Threat L07: it looks at the opened file and not at the name. No check is needed before a
// secret is read with this package: every reader here makes the same check on the
// descriptor that it then reads from.
func CheckSecretFile(path string) error {
	file, _, err := openSecret(path, checkSecret)
	if err != nil {
		return err
	}
	return file.Close()
}

// rule says what is wrong with a file that only we may use.
type rule func(path string, mode fs.FileMode, owner, self int) error

// checkKeyring is the rule for a keyring, which an agent writes after it has given up
// being root. Root, who issues homes from it, takes such a one where it has let that
// agent's user write; what is inside is worth no more than that user is.
func checkKeyring(path string, mode fs.FileMode, owner, self int) error {
	if self == 0 && owner > 0 && handedOver(path, owner) {
		owner = self
	}
	return checkSecret(path, mode, owner, self)
}

// openSecret opens path for reading and checks what it has opened.
func openSecret(path string, check rule) (_ *os.File, size int64, err error) {
	file, err := openNoFollow(path)
	if err != nil {
		return nil, 0, withPath(path, err)
	}
	defer func() {
		if err != nil {
			file.Close() // nothing was written: there is nothing to lose
		}
	}()
	info, err := file.Stat()
	if err != nil {
		return nil, 0, withPath(path, err)
	}
	mode := info.Mode()
	if mode.Perm()&0o077 != 0 && onVolume(path) {
		mode &^= 0o044
	}
	if err := check(path, mode, ownerOf(info), os.Geteuid()); err != nil {
		return nil, 0, err
	}
	if info.Size() > maxFileSize {
		return nil, 0, fmt.Errorf("%q: %w: %d bytes, and %d are allowed", path, ErrTooLarge, info.Size(), maxFileSize)
	}
	return file, info.Size(), nil
}

// checkSecret is the rule. self is this process's user, -1 where there are no
// such users.
func checkSecret(path string, mode fs.FileMode, owner, self int) error {
	switch {
	case mode&fs.ModeSymlink != 0:
		return fmt.Errorf("%q: %w: it is a symbolic link; name the file itself", path, ErrPermissions)
	case !mode.IsRegular():
		return fmt.Errorf("%q: %w: it is not a regular file", path, ErrPermissions)
	case self == -1:
		return nil
	case owner == 0 && self > 0 && mode.Perm()&0o037 != 0:
		return fmt.Errorf("%q: %w: mode %04o gives others access; run: chown %d %s && chmod 600 %s; or mount the volume that it is on read-only",
			path, ErrPermissions, mode.Perm(), self, shell.Quote(path), shell.Quote(path))
	case owner == 0 && self > 0:
		return nil // by a group, or an access list
	case owner != self && self == 0:
		return fmt.Errorf("%q: %w: it belongs to user %d; %s", path, ErrPermissions, owner, disk.RemedyForRoot(path, owner))
	case owner != self && owner != 0:
		return fmt.Errorf("%q: %w: it belongs to user %d; run: chown %d %s", path, ErrPermissions, owner, self, shell.Quote(path))
	case mode.Perm()&0o077 != 0:
		return fmt.Errorf("%q: %w: mode %04o gives others access; run: chmod 600 %s", path, ErrPermissions, mode.Perm(), shell.Quote(path))
	}
	return nil
}

// readSealedFile returns what a file of sealed bytes holds.
func readSealedFile(path string) ([]byte, error) { return readSealed(path, checkSecret) }

func readSealed(path string, check rule) ([]byte, error) {
	file, _, err := openSecret(path, check)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	raw, err := io.ReadAll(io.LimitReader(file, maxFileSize+1))
	if err != nil {
		return nil, withPath(path, err)
	}
	if len(raw) > maxFileSize { // it has grown since it was opened
		return nil, fmt.Errorf("%q: %w", path, ErrTooLarge)
	}
	return raw, nil
}

// readLocked returns what a file of unsealed secrets holds. The bytes go from
// the kernel straight into locked memory.
func readLocked(path string, check rule) (locked, error) {
	file, size, err := openSecret(path, check)
	if err != nil {
		return locked{}, err
	}
	defer file.Close()
	switch {
	case size == 0:
		return locked{}, fmt.Errorf("%q: %w: it is empty", path, ErrDamaged)
	case size > maxPlaintext:
		return locked{}, fmt.Errorf("%q: %w: %d bytes, and %d are allowed", path, ErrTooLarge, size, maxPlaintext)
	}
	memory, err := newLocked(int(size))
	if err != nil {
		return locked{}, err
	}
	if _, err := io.ReadFull(file, memory.buffer.Bytes()); err != nil {
		memory.wipeAndFree()
		return locked{}, withPath(path, err)
	}
	return memory, nil
}

// temporarySuffix is what comes after a file's name in the name of one staged for
// it; chance follows.
const temporarySuffix = ".tmp-"

// RemoveTemporary removes the temporary files that a process killed while it
// wrote the keyring at path left beside it, those of the previous version
// included: they may hold secrets of epochs that are retired. Nobody may be
// writing the keyring meanwhile. It goes on after an error.
func RemoveTemporary(path string) error {
	folder := filepath.Dir(path)
	entries, err := os.ReadDir(folder)
	if err != nil {
		return withPath(path, err)
	}
	var problems []error
	for _, entry := range entries {
		for _, name := range []string{filepath.Base(path), filepath.Base(path) + previousSuffix} {
			if strings.HasPrefix(entry.Name(), name+temporarySuffix) {
				problems = append(problems, os.Remove(filepath.Join(folder, entry.Name())))
			}
		}
	}
	return errors.Join(problems...)
}

// stageSealed writes content beside path, in a new file that nobody else can read.
func stageSealed(path string, content []byte) (disk.StagedFile, error) {
	staged, err := disk.Stage(path, path+temporarySuffix+rand.Text(), content)
	if err != nil {
		return staged, withPath(path, err)
	}
	return staged, nil
}

// writeNew makes a file that does not exist yet, 0600, whole or not at all.
func writeNew(path string, content []byte) error {
	staged, err := stageSealed(path, content)
	if err != nil {
		return err
	}
	defer staged.Discard()
	if err := staged.Create(); errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%q: %w", path, ErrExists)
	} else if err != nil {
		return withPath(path, err)
	}
	if err := disk.SyncFolder(filepath.Dir(path)); err != nil {
		os.Remove(path) // ours, and not yet promised to anybody
		return withPath(path, err)
	}
	return nil
}
