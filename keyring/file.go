package keyring

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/secgossip/secgossip/internal/host/disk"
)

// previousSuffix is the file name suffix of the previous version of a keyring file.
const previousSuffix = ".prev"

// File stores a keyring in an encrypted file at PATH, and the previous version at PATH.prev. After MemoryOnly
// it stores only the knock secret. It is safe for concurrent use in one process. Two processes must not write
// the same file.
//
// Each of the two files changes only by the rename of a complete, synced file. So after a power failure each holds a
// complete version, in whatever order the renames reached the disk. PATH.prev protects against a disk that loses or
// corrupts data. It is written from known good bytes in memory, because PATH may have been corrupted.
//
// If a new version omits a secret, PATH.prev gets the new version, too, so that a retired secret leaves both
// files at once. Freed file system blocks may still hold the ciphertext of older versions.
type File struct {
	redactor
	path         string
	locker       *Locker
	ring         *Keyring
	isRecovered  bool
	isMemoryOnly atomic.Bool // epochs are not written to disk; set while ring.change is locked

	// ciphertext and savedState describe the latest good version on disk. ring.change
	// guards them.
	ciphertext []byte
	savedState state
}

// CreateFile encrypts k into a new file at path. The File keeps using l, so do not destroy l while the File
// is in use. On success the File owns k; on an error the caller still owns k. The errors are ErrExists if
// path or its previous version exists, and those of Locker.WriteFile.
func CreateFile(path string, l *Locker, k *Keyring) (*File, error) {
	if _, err := os.Lstat(path + previousSuffix); err == nil {
		return nil, fmt.Errorf("%q: %w", path+previousSuffix, ErrExists)
	}
	f := newFile(path, l, k)
	k.change.Lock()
	defer k.change.Unlock()
	sealed, err := f.seal(k.state)
	if err != nil {
		return nil, err
	}
	if err := createSecretFile(path, sealed); err != nil {
		return nil, err
	}
	f.ciphertext, f.savedState = sealed, k.state
	return f, nil
}

// OpenFile reads the keyring at path. If the file is missing or its content is unusable, OpenFile reads the
// previous version, and Recovered returns true.
//
// It does not fall back after ErrPermissions, ErrNewer or an I/O error, because the latest version may be
// intact and newer. If both versions are unusable, the error is that of path: fs.ErrNotExist, ErrWrongKey,
// ErrDamaged, ErrForeign or ErrTooLarge.
func OpenFile(path string, l *Locker) (*File, error) {
	f, err := loadKeyringFile(path, path, l)
	if err == nil {
		return f, nil
	}
	if !isMissingOrUnusable(err) {
		return nil, fmt.Errorf("reading keyring %w", err)
	}
	f, previousErr := loadKeyringFile(path, path+previousSuffix, l)
	switch {
	case previousErr == nil:
		f.isRecovered = true
		return f, nil
	case errors.Is(previousErr, fs.ErrNotExist):
		return nil, fmt.Errorf("reading keyring %w (and there is no previous version)", err)
	case !isMissingOrUnusable(previousErr):
		return nil, fmt.Errorf("reading the previous version of keyring %w (the latest version is unreadable: %v)",
			previousErr, err)
	}
	return nil, fmt.Errorf("reading keyring %w (the previous version is also unreadable: %v)", err, previousErr)
}

// isMissingOrUnusable reports whether an error of loadKeyringFile means that the version is missing or unusable, rather
// than temporarily unreadable.
func isMissingOrUnusable(err error) bool {
	lost := []error{fs.ErrNotExist, ErrWrongKey, ErrDamaged, ErrForeign, ErrTooLarge}
	return slices.ContainsFunc(lost, func(target error) bool { return errors.Is(err, target) })
}

// loadKeyringFile reads the file from, which is path or its previous version, and returns a File for path.
func loadKeyringFile(path, from string, l *Locker) (*File, error) {
	sealed, err := readSealed(from, checkKeyring)
	if err != nil {
		return nil, err
	}
	plaintext, err := l.decryptFile(sealed)
	if err != nil {
		return nil, withPath(from, err)
	}
	defer plaintext.wipeAndFree()
	i, err := parseImage(plaintext.buffer.Bytes())
	if err != nil {
		return nil, withPath(from, err)
	}
	ring, err := fromImage(i)
	if err != nil {
		return nil, withPath(from, err)
	}
	f := newFile(path, l, ring)
	f.ciphertext, f.savedState = sealed, ring.state
	return f, nil
}

func newFile(path string, l *Locker, k *Keyring) *File {
	return &File{redactor: redactor{"keyring file"}, path: path, locker: l, ring: k}
}

// Keyring returns the keyring, which is the same value for the lifetime of the File.
func (f *File) Keyring() *Keyring { return f.ring }

// Recovered reports whether OpenFile had to use the previous version. The next Save repairs the main file.
func (f *File) Recovered() bool { return f.isRecovered }

// MemoryOnly removes all epochs from the file and its previous version, and stops writing epochs to disk. The
// files keep the knock secret, because members ignore a node without it. The epochs in memory stay usable
// until the process exits. The Locker must still be able to decrypt. The errors are those of Save. After an
// error the mode is unchanged, but one of the files may already have lost its epochs.
func (f *File) MemoryOnly() error {
	f.ring.change.Lock()
	defer f.ring.change.Unlock()
	if !f.holdsNoEpoch() { // avoid the write, so that the agent can start on a full disk
		if err := f.forgetEpochs(); err != nil {
			return err
		}
	}
	f.isMemoryOnly.Store(true)
	return nil
}

// InMemory reports whether epochs are kept in memory only.
func (f *File) InMemory() bool { return f.isMemoryOnly.Load() }

// holdsNoEpoch reports whether neither version on disk holds an epoch. It reads the previous version from
// disk, because a power failure may have lost the last rename of that file.
func (f *File) holdsNoEpoch() bool {
	if f.isRecovered || len(f.savedState.epochs) > 0 {
		return false
	}
	previous, err := loadKeyringFile(f.path, f.path+previousSuffix, f.locker)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer previous.ring.Destroy()
	return len(previous.savedState.epochs) == 0
}

// forgetEpochs rewrites both versions on disk with the knock secret and no epoch.
func (f *File) forgetEpochs() error {
	empty := state{}
	sealed, err := f.seal(empty)
	if err != nil {
		return fmt.Errorf("removing epochs from keyring %q: %w", f.path, err)
	}
	if err := replaceFileAndPrevious(f.path, sealed, sealed); err != nil {
		return fmt.Errorf("removing epochs from keyring %w", err)
	}
	f.ciphertext, f.savedState = sealed, empty
	return nil
}

// Save writes the current keyring, unless it is kept in memory only. After an error the file still holds a
// complete version. That is the old version, unless only the final sync of the directory failed.
func (f *File) Save() error {
	f.ring.change.Lock()
	defer f.ring.change.Unlock()
	return f.saveState(f.ring.state)
}

// Update calls change with a draft copy of the keyring, saves the draft, and only then applies it to the
// keyring. So after a crash the file is at least as new as any state that was in use. If change or the save
// fails, the keyring is unchanged, and the caller again owns the secrets that change installed.
//
// change must modify only the draft, and must not keep it. It may read the keyring itself, but modifying the
// keyring from inside change deadlocks.
func (f *File) Update(change func(draft *Keyring) error) error {
	k := f.ring
	k.change.Lock()
	defer k.change.Unlock()
	draft := &Keyring{redactor: k.redactor, knockSecret: k.knockSecret, state: k.state}
	draft.isDraft = true
	defer draft.closeDraft()
	if err := change(draft); err != nil {
		return err
	}
	next := draft.closeDraft()
	if next.isClosed { // the keyring was destroyed before, or change destroyed the draft
		return fmt.Errorf("saving keyring %q: %w", f.path, ErrDestroyed)
	}
	if err := f.saveState(next); err != nil {
		return err
	}
	before := k.epochs
	k.setState(next)
	for _, e := range before {
		if !next.holdsEpoch(e) {
			e.Secret.Destroy()
		}
	}
	return nil
}

// closeDraft returns the state of a draft and makes the draft unusable.
func (k *Keyring) closeDraft() state {
	k.change.Lock()
	defer k.change.Unlock()
	last := k.state
	last.isDraft = false
	k.setState(state{isClosed: true})
	return last
}

// saveState writes s to disk, unless epochs are kept in memory only. The caller must hold ring.change.
func (f *File) saveState(s state) error {
	if f.isMemoryOnly.Load() {
		return nil
	}
	sealed, err := f.seal(s)
	if err != nil {
		return fmt.Errorf("saving keyring %q: %w", f.path, err)
	}
	previous := f.ciphertext
	for _, e := range f.savedState.epochs {
		if !s.holdsEpoch(e) {
			previous = sealed
		}
	}
	if err := replaceFileAndPrevious(f.path, sealed, previous); err != nil {
		return fmt.Errorf("saving keyring %w", err)
	}
	f.ciphertext, f.savedState = sealed, s
	return nil
}

// replaceFileAndPrevious replaces the file at path with content, and its previous version with previous.
func replaceFileAndPrevious(path string, content, previous []byte) error {
	newPrevious, err := stageSealed(path+previousSuffix, previous)
	if err != nil {
		return err
	}
	defer newPrevious.Discard()
	newContent, err := stageSealed(path, content)
	if err != nil {
		return err
	}
	defer newContent.Discard()
	err = newPrevious.Replace()
	if err == nil {
		err = newContent.Replace()
	}
	if err == nil {
		err = disk.SyncFolder(filepath.Dir(path))
	}
	if err != nil {
		return withPath(path, err)
	}
	return nil
}

// seal encodes and encrypts s. The plaintext exists only in locked memory.
func (f *File) seal(s state) ([]byte, error) {
	i := s.image(f.ring.knockSecret)
	plaintext, err := newLocked(i.maxEncodedSize())
	if err != nil {
		return nil, err
	}
	defer plaintext.wipeAndFree()
	raw, err := i.appendImage(plaintext.buffer.Bytes()[:0])
	if err != nil {
		return nil, err
	}
	return f.locker.seal(raw)
}

// holdsEpoch reports whether the state has an epoch with the number and the same Secret pointer as e.
func (s state) holdsEpoch(e Epoch) bool {
	return slices.ContainsFunc(s.epochs, func(stored Epoch) bool {
		return stored.Number == e.Number && stored.Secret == e.Secret
	})
}
