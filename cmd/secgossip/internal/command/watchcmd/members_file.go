package watchcmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/sharedfile"
	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/problem"
)

// updateListFile writes text to the file of `members --write` if the content differs, and then runs the shell
// command of --then. If that command fails, updateListFile restores the previous content.
//
// A marker file exists from before the change until the command has succeeded. If this process is killed in
// between, the next call finds the marker and runs the command. A folder that is not writable gets no marker.
func updateListFile(e *cli.Env, path, text, then string) error {
	path, err := followOwnLinks(path)
	if err != nil {
		return err
	}
	before, err := disk.ReadUntrusted(path) // the owner of the folder may have put a link there since the check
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
		return sharedfile.Replace(path, []byte(text), e.Warn)
	}
	if !isPending {
		switch err := disk.WriteNew(marker, nil, 0o644); {
		case sharedfile.IsFolderUnwritable(err):
			marker = "" // the file itself may be writable
		case err != nil:
			return err
		default:
			if err := disk.SyncFolder(filepath.Dir(path)); err != nil {
				return err
			}
		}
	}
	if err := sharedfile.Replace(path, []byte(text), e.Warn); err != nil {
		return err
	}
	command := exec.Command("/bin/sh", "-c", then)
	command.Stdout, command.Stderr = e.Stdout, e.Stderr
	failure := command.Run()
	if failure == nil {
		return removeIfExists(marker)
	}
	if isNew {
		err = os.Remove(path)
	} else {
		err = sharedfile.Replace(path, before, e.Warn)
	}
	if err != nil {
		return fmt.Errorf("%s: %w; cannot restore %s: %w", then, failure, path, err)
	}
	if !isPending {
		err = removeIfExists(marker)
	}
	return errors.Join(fmt.Errorf("rolled back %s because the --then command failed: %s: %w", path, then, failure), err)
}

// removeIfExists removes a file, and ignores the error if the file does not exist or path is empty.
func removeIfExists(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// maxLinks is the maximum length of a chain of symbolic links, as in Linux.
const maxLinks = 40

// followOwnLinks resolves the symbolic links at path and returns the target, which need not exist. It refuses
// a link that belongs to neither root nor the caller, because its owner could make the caller overwrite any file.
func followOwnLinks(path string) (string, error) {
	for range maxLinks {
		info, err := os.Lstat(path)
		if err != nil || info.Mode()&fs.ModeSymlink == 0 {
			return path, nil
		}
		target, info, err := sharedfile.ReadLink(path)
		if err != nil {
			return "", err
		}
		if user, _, ok := disk.Owner(info); ok && user != 0 && user != os.Geteuid() {
			return "", problem.New(fmt.Errorf("%s is a symbolic link that belongs to user %d", path, user),
				"pass the target of the link to --write")
		}
		folder, err := filepath.EvalSymlinks(filepath.Dir(path))
		if err != nil {
			return "", err
		}
		path = target
		if !filepath.IsAbs(target) {
			path = filepath.Join(folder, target)
		}
	}
	return "", fmt.Errorf("%s: too many symbolic links", path)
}
