// Package disk writes files so that a crash, a power cut or a full disk leaves either the
// old file or the new one, and never half of one.
//
// The new content is written beside the file, synced, and renamed; then the folder is
// synced, without which a power cut could undo the rename.
package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// StagedFile is a complete new file, on disk under a temporary name.
type StagedFile struct{ temporary, path string }

// fileOps are those at which a disk can be full.
type fileOps struct {
	write  func(*os.File, []byte) error
	sync   func(*os.File) error
	rename func(from, to string) error
}

var defaultFileOps = fileOps{
	write:  func(f *os.File, content []byte) error { _, err := f.Write(content); return err },
	sync:   (*os.File).Sync,
	rename: os.Rename,
}

// Stage writes content for path to a new file of mode 0600 with a temporary name in the
// same folder. Discard ends it in any case.
func Stage(path, temporary string, content []byte) (StagedFile, error) {
	return StagedFile{temporary, path}, WriteNew(temporary, content, 0o600)
}

// Replace gives the file its name, in place of what had it.
func (s StagedFile) Replace() error { return os.Rename(s.temporary, s.path) }

// Create gives the file its name unless something has it, which is fs.ErrExist: a link
// refuses that in one step, also for a symbolic link that leads nowhere.
func (s StagedFile) Create() error { return os.Link(s.temporary, s.path) }

// Discard removes the temporary name. Nothing depends on its success: nobody reads there.
func (s StagedFile) Discard() { os.Remove(s.temporary) }

// WriteNew writes a file that does not exist yet. Its folder is not synced: after several
// files there, call SyncFolder once.
func WriteNew(path string, content []byte, mode fs.FileMode) error {
	file, err := defaultFileOps.createFile(path, content, mode)
	if err != nil {
		return err
	}
	return file.Close()
}

// createFile writes a new file, or leaves none. It is opened for writing only: an agent that
// has given up its rights may not read its own secrets again.
func (s fileOps) createFile(path string, content []byte, mode fs.FileMode) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return nil, err
	}
	err = s.write(file, content)
	if err == nil {
		err = s.sync(file)
	}
	if err != nil {
		file.Close()
		os.Remove(path)
		return nil, err
	}
	return file, nil
}

// Replace puts content at path and returns the file open for writing. The error of a file
// that is returned says that the folder was not synced: a power cut may bring back the old
// file. Without a file, path is as it was.
//
// The temporary name is always path.new, so a crash leaves one such file at most, and only
// one caller at a time may replace a path.
func Replace(path string, content []byte) (*os.File, error) {
	return defaultFileOps.replace(path, content)
}

func (s fileOps) replace(path string, content []byte) (*os.File, error) {
	temporary := path + ".new"
	if err := os.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	file, err := s.createFile(temporary, content, 0o600)
	if err != nil {
		return nil, err
	}
	if err := s.rename(temporary, path); err != nil {
		file.Close()
		os.Remove(temporary)
		return nil, err
	}
	return file, SyncFolder(filepath.Dir(path))
}

// Write puts content at path, like Replace, and closes the file.
func Write(path string, content []byte) error {
	file, err := Replace(path, content)
	if file != nil {
		err = errors.Join(err, file.Close())
	}
	return err
}

// SyncFolder makes the names in a folder last through a power cut. Windows has no such call.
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
