// Package disk writes files atomically, so that a crash, a power cut or a full disk leaves either the old or
// the new content.
//
// [Write] and [Replace] write a temporary file, sync it and rename it. Then they sync the folder, so that a
// power cut cannot undo the rename. [Stage] splits this into separate steps. [Transact] replaces several
// files together. [SuggestWriteFix] returns a hint for a write error.
package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// StagedFile is a complete, synced file that still has a temporary name.
type StagedFile struct{ tempPath, path string }

// fileOps holds the file operations that can fail on a full disk, so that tests can replace them.
type fileOps struct {
	write  func(*os.File, []byte) error
	sync   func(*os.File) error
	rename func(from, to string) error
}

var defaultFileOps = fileOps{
	write:  func(f *os.File, content []byte) error { _, err := f.Write(content); return err },
	sync:   (*os.File).Sync,
	rename: rename,
}

// rename is like os.Rename, but waits briefly for readers of both files on Windows.
func rename(from, to string) error {
	return retryWhileInUse(func() error { return os.Rename(from, to) })
}

// Stage writes content to the new file temporary with mode 0600. temporary must be in the same folder as
// path. Always call Discard afterwards.
func Stage(path, temporary string, content []byte) (StagedFile, error) {
	return StagedFile{temporary, path}, WriteNew(temporary, content, 0o600)
}

// Replace renames the file to its final path, and overwrites an existing file.
func (s StagedFile) Replace() error { return rename(s.tempPath, s.path) }

// Create gives the file its final path. It atomically fails with fs.ErrExist if the path exists, even as a
// dangling symbolic link.
func (s StagedFile) Create() error { return s.createWith(os.Link, renameExclusive) }

// createWith uses the first method that the file system supports. NFS has no exclusive rename. FAT and exFAT have no
// hard links, and their FUSE drivers also lack an exclusive rename.
func (s StagedFile) createWith(link, rename func(from, to string) error) error {
	err := link(s.tempPath, s.path)
	if !errors.Is(err, fs.ErrPermission) && !errors.Is(err, errors.ErrUnsupported) { // link(2) returns EPERM on FAT
		return err
	}
	if err := rename(s.tempPath, s.path); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	// An empty file reserves the name. A crash before the rename leaves that file.
	if err := WriteNew(s.path, nil, 0o600); err != nil {
		return err
	}
	if err = s.Replace(); err != nil {
		os.Remove(s.path)
	}
	return err
}

// Discard removes the temporary name. It ignores errors, because the temporary file is never read.
func (s StagedFile) Discard() { os.Remove(s.tempPath) }

// WriteNew creates and syncs a file, and fails if path exists. It does not sync the folder, so that the
// caller can call SyncFolder once for several files. On Windows, mode 0600 becomes an access list with only the
// current user.
func WriteNew(path string, content []byte, mode fs.FileMode) error {
	file, err := defaultFileOps.createFile(path, content, mode)
	if err != nil {
		return err
	}
	return file.Close()
}

// createFile creates, writes and syncs a new file, and removes it again after an error. It opens the file
// write-only, because a confined agent may not read its own secret files.
func (o fileOps) createFile(path string, content []byte, mode fs.FileMode) (*os.File, error) {
	file, err := createExclusive(path, mode)
	if err != nil {
		return nil, err
	}
	err = o.write(file, content)
	if err == nil {
		err = o.sync(file)
	}
	if err != nil {
		file.Close()
		os.Remove(path)
		return nil, err
	}
	return file, nil
}

// Replace atomically replaces the file at path with content, and returns the new file open for writing. If it
// returns no file, path is unchanged. If it returns both a file and an error, the folder was not synced, and
// a power cut may restore the old file.
//
// The temporary name is always path + ".new", so crashes leave at most one temporary file. Calls for the same
// path must not run concurrently.
func Replace(path string, content []byte) (*os.File, error) {
	return defaultFileOps.replace(path, content)
}

func (o fileOps) replace(path string, content []byte) (*os.File, error) {
	temporary := path + ".new"
	if err := os.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	file, err := o.createFile(temporary, content, 0o600)
	if err != nil {
		return nil, err
	}
	if err := o.rename(temporary, path); err != nil {
		file.Close()
		os.Remove(temporary)
		return nil, err
	}
	return file, SyncFolder(filepath.Dir(path))
}

// Write is like Replace, but closes the file.
func Write(path string, content []byte) error {
	file, err := Replace(path, content)
	if file != nil {
		err = errors.Join(err, file.Close())
	}
	return err
}

// SyncFile syncs an existing file. A killed process may have left unsynced data, which the next process can read. That
// process calls SyncFile before it relies on the data, because a power cut could still remove it.
func SyncFile(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}

// SyncFolder syncs a folder, so that its entries survive a power cut. It does nothing on Windows.
func SyncFolder(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	folder, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(folder.Sync(), folder.Close())
}

// MakeFolder creates a folder with mode 0700 unless it exists. It syncs the parent, because otherwise a power cut could
// remove the folder with all its synced files. It ignores a failed sync, because the parent may be unreadable.
func MakeFolder(path string) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	_ = SyncFolder(filepath.Dir(path))
	return nil
}
