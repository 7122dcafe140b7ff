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

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/problem"
)

// maxFileSize is the maximum number of bytes read from any file. A full keyring has only 17 KiB of plaintext
// and 2 KiB of age header, but an operator may encrypt it again for several recipients.
const maxFileSize = 1 << 20

// CheckSecretFile returns ErrPermissions, with a fix, unless path is a regular file that belongs to the
// current user or root and that no other user can read or write. A symbolic link is rejected. Other errors
// come from the operating system.
//
// A container cannot choose the modes of secrets on volumes, so there are three exceptions. A group may read
// a file that root owns, because root chose the members of the group. All users may read a file on a read-only
// volume. A Kubernetes link into the ..data directory next to the link is followed.
//
// Threat L07: the check uses the opened file, not the name. Callers need not call CheckSecretFile before they
// read a secret, because every reader in this package checks its own descriptor in the same way.
func CheckSecretFile(path string) error {
	file, _, err := openSecret(path, checkSecret)
	if err != nil {
		return err
	}
	return file.Close()
}

// fileCheck is a function that returns an error if the mode or the owner of a secret file is unsafe. self is
// the user id of this process.
type fileCheck func(path string, mode fs.FileMode, owner, self int) error

// checkKeyring is the fileCheck for a keyring, which the agent writes after it has dropped privileges. Root
// reads the keyring to issue homes. So root accepts a file of the agent's user in a directory that root has
// opened to that user. The content is then only as trustworthy as that user.
func checkKeyring(path string, mode fs.FileMode, owner, self int) error {
	if self == 0 && owner > 0 && isDelegatedTo(path, owner) {
		owner = self
	}
	return checkSecret(path, mode, owner, self)
}

// openSecret opens path for reading and applies check to the opened file.
func openSecret(path string, check fileCheck) (_ *os.File, size int64, err error) {
	file, err := openNoFollow(path)
	if err != nil {
		return nil, 0, withPath(path, err)
	}
	defer func() {
		if err != nil {
			file.Close() // read-only, so the error does not matter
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
		return nil, 0, fmt.Errorf("%q: %w: %d bytes; the limit is %d", path, ErrTooLarge, info.Size(), maxFileSize)
	}
	return file, info.Size(), nil
}

// checkSecret is the default fileCheck. self is the user id of this process, or -1 on systems without Unix users.
func checkSecret(path string, mode fs.FileMode, owner, self int) error {
	switch {
	case mode&fs.ModeSymlink != 0:
		return fmt.Errorf("%q: %w: it is a symbolic link; specify the file it points to", path, ErrPermissions)
	case !mode.IsRegular():
		return fmt.Errorf("%q: %w: it is not a regular file", path, ErrPermissions)
	case self == -1:
		return nil
	case owner == 0 && self > 0 && mode.Perm()&0o037 != 0:
		return problem.WithFixAfter(
			fmt.Errorf("%q: %w: mode %04o gives others access", path, ErrPermissions, mode.Perm()),
			problem.RunLead, "{}; or mount its volume read-only",
			problem.Here("chown {1} {2} && chmod 600 {2}", self, path))
	case owner == 0 && self > 0:
		return nil // root has granted read access through a group or an ACL
	case owner != self && self == 0:
		return disk.WithFixForRoot(fmt.Errorf("%q: %w: it belongs to user %d", path, ErrPermissions, owner),
			path, owner)
	case owner != self && owner != 0:
		return problem.WithCommand(fmt.Errorf("%q: %w: it belongs to user %d", path, ErrPermissions, owner),
			"chown {1} {2}", self, path)
	case mode.Perm()&0o077 != 0:
		return problem.WithCommand(
			fmt.Errorf("%q: %w: mode %04o gives others access", path, ErrPermissions, mode.Perm()),
			"chmod 600 {1}", path)
	}
	return nil
}

// readSealedFile checks the permissions of an encrypted file and returns its ciphertext.
func readSealedFile(path string) ([]byte, error) { return readSealed(path, checkSecret) }

func readSealed(path string, check fileCheck) ([]byte, error) {
	file, _, err := openSecret(path, check)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	raw, err := io.ReadAll(io.LimitReader(file, maxFileSize+1))
	if err != nil {
		return nil, withPath(path, err)
	}
	if len(raw) > maxFileSize { // the file has grown since it was opened
		return nil, fmt.Errorf("%q: %w: the limit is %d bytes", path, ErrTooLarge, maxFileSize)
	}
	return raw, nil
}

// readLocked reads an unencrypted secret file directly into locked memory.
func readLocked(path string, check fileCheck) (lockedBuffer, error) {
	file, size, err := openSecret(path, check)
	if err != nil {
		return lockedBuffer{}, err
	}
	defer file.Close()
	switch {
	case size == 0:
		return lockedBuffer{}, fmt.Errorf("%q: %w: it is empty", path, ErrDamaged)
	case size > maxPlaintext:
		return lockedBuffer{}, fmt.Errorf("%q: %w: %d bytes; the limit is %d", path, ErrTooLarge, size, maxPlaintext)
	}
	memory, err := newLocked(int(size))
	if err != nil {
		return lockedBuffer{}, err
	}
	if _, err := io.ReadFull(file, memory.buffer.Bytes()); err != nil {
		memory.wipeAndFree()
		return lockedBuffer{}, withPath(path, err)
	}
	return memory, nil
}

// temporarySuffix follows the name of a file in the name of its temporary file. Random characters follow the suffix.
const temporarySuffix = ".tmp-"

// RemoveTemporary removes the temporary files that a killed process left while it wrote the keyring at path
// or its previous version. These files may hold the secrets of retired epochs. No process may write the
// keyring during the call. After an error, it continues with the other files.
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

// stageSealed writes content to a temporary file next to path that only the owner can read.
func stageSealed(path string, content []byte) (disk.StagedFile, error) {
	staged, err := disk.Stage(path, path+temporarySuffix+rand.Text(), content)
	if err != nil {
		return staged, withPath(path, err)
	}
	return staged, nil
}

// createSecretFile atomically creates a file with mode 0600. It returns ErrExists if the file exists.
func createSecretFile(path string, content []byte) error {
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
		os.Remove(path) // safe: this call created the file and has not reported success
		return withPath(path, err)
	}
	return nil
}
