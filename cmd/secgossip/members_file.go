package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/internal/home"
)

// updateListFile writes text to the file of `members --write` if the content differs, and then runs the shell
// command of --then. If that command fails, updateListFile restores the previous content.
//
// A marker file exists from before the change until the command has succeeded. If this process is killed in
// between, the next call finds the marker and runs the command.
func (e *env) updateListFile(path, text, then string) error {
	path, err := followOwnLinks(path)
	if err != nil {
		return err
	}
	before, err := os.ReadFile(path)
	isNew := errors.Is(err, fs.ErrNotExist)
	if err != nil && !isNew {
		return err
	}
	marker := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".pending")
	_, err = os.Lstat(marker)
	isPending := err == nil
	if !isNew && string(before) == text && (!isPending || then == "") {
		return nil
	}
	if then == "" {
		return e.replaceFile(path, []byte(text))
	}
	if !isPending {
		if err := errors.Join(disk.WriteNew(marker, nil, 0o644), disk.SyncFolder(filepath.Dir(path))); err != nil {
			return err
		}
	}
	if err := e.replaceFile(path, []byte(text)); err != nil {
		return err
	}
	command := exec.Command("/bin/sh", "-c", then)
	command.Stdout, command.Stderr = e.stdout, e.stderr
	failure := command.Run()
	if failure == nil {
		return removeIfExists(marker)
	}
	if isNew {
		err = os.Remove(path)
	} else {
		err = e.replaceFile(path, before)
	}
	if err != nil {
		return fmt.Errorf("%s: %w; cannot restore %s: %w", then, failure, path, err)
	}
	if !isPending {
		err = removeIfExists(marker)
	}
	return errors.Join(fmt.Errorf("%s is as before, because this failed: %s: %w", path, then, failure), err)
}

// removeIfExists removes a file, and ignores the error if the file does not exist.
func removeIfExists(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// maxLinks is the maximum length of a chain of symbolic links, as in Linux.
const maxLinks = 40

// followOwnLinks resolves the symbolic links at path and returns the target, which need not exist. It refuses
// a link that belongs to neither root nor the caller, because its owner could make the caller overwrite any
// file.
func followOwnLinks(path string) (string, error) {
	for range maxLinks {
		info, err := os.Lstat(path)
		if err != nil || info.Mode()&fs.ModeSymlink == 0 {
			return path, nil
		}
		if user, _, ok := disk.Owner(info); ok && user != 0 && user != os.Geteuid() {
			return "", &home.Problem{
				Err:  fmt.Errorf("%s is a symbolic link that belongs to user %d", path, user),
				Next: "pass the target of the link to --write",
			}
		}
		target, err := os.Readlink(path)
		if err != nil {
			return "", err
		}
		folder, err := filepath.EvalSymlinks(filepath.Dir(path))
		if err != nil {
			return "", err
		}
		if path = target; !filepath.IsAbs(target) {
			path = filepath.Join(folder, target)
		}
	}
	return "", fmt.Errorf("%s: too many symbolic links", path)
}

// replaceFile replaces a file atomically, because other programs read it. The new file gets the mode, owner
// and group of the old file. If the caller may not set the owner or the group, replaceFile prints a warning.
func (e *env) replaceFile(path string, content []byte) error {
	draft, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	mode := fs.FileMode(0o644)
	if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() {
		mode = info.Mode().Perm()
		if err := copyOwner(draft, info); err != nil {
			e.warn(fmt.Sprintf("cannot keep the owner and group of %s: %v", path, err))
		}
	}
	_, err = draft.Write(content)
	if err = errors.Join(err, draft.Chmod(mode), draft.Sync(), draft.Close()); err == nil {
		err = os.Rename(draft.Name(), path)
	}
	if err != nil {
		os.Remove(draft.Name())
		return err
	}
	return disk.SyncFolder(filepath.Dir(path))
}

// copyOwner gives a new file the owner and group of old. It sets them separately, because only root may set the owner.
func copyOwner(file *os.File, old fs.FileInfo) error {
	info, err := file.Stat()
	user, group, ok := disk.Owner(old)
	if err != nil || !ok {
		return err
	}
	ownUser, ownGroup, _ := disk.Owner(info)
	if group != ownGroup {
		err = file.Chown(-1, group)
	}
	if user != ownUser {
		err = errors.Join(err, file.Chown(user, -1))
	}
	return err
}
