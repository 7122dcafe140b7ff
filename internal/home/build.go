package home

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/internal/shell"
)

// CheckVacant reports why no home can be made at h: something is there already.
// Ask it before asking a person for a passphrase.
func (h Home) CheckVacant() error {
	target, err := h.resolve()
	if err != nil {
		return err
	}
	return checkVacant(target)
}

// resolve is the absolute path of h, without symbolic links if it exists: a
// rename would replace a link and not what it leads to.
func (h Home) resolve() (string, error) {
	target, err := filepath.Abs(string(h))
	if err != nil {
		return "", err
	}
	if real, err := filepath.EvalSymlinks(target); err == nil {
		return real, nil
	}
	return target, nil
}

// buildAtomically makes a home at h by filling a folder beside it, NAME.new, and renaming
// that into place. h may be absent or an empty folder. When fill fails, or ctx
// ends before it is done, nothing is left. Only a kill or a power cut can leave
// NAME.new, which is not a home and is never taken for one.
func (h Home) buildAtomically(ctx context.Context, fill func(draft Home) error) error {
	return h.buildPart(ctx, wholeHome, fill)
}

// wholeHome is the part of a draft that is all of it.
const wholeHome = "."

// buildPart is build for one folder of a home that is there: the rest of the draft is thrown away.
func (h Home) buildPart(ctx context.Context, part string, fill func(draft Home) error) (err error) {
	defer func() { err = explainWrite(err) }()
	target, err := h.resolve()
	if err != nil {
		return err
	}
	target = filepath.Join(target, part)
	if err := checkVacant(target); err != nil {
		return err
	}
	made, err := makeFolders(filepath.Dir(target))
	defer func() {
		if err != nil {
			removeFolders(made)
		}
	}()
	if err != nil {
		return err
	}
	draft := draftOf(target)
	if err := os.Mkdir(draft, 0o700); err != nil {
		return err
	}
	defer func() {
		if err != nil || part != wholeHome {
			err = errors.Join(err, os.RemoveAll(draft))
		}
	}()
	if err := fill(Home(draft)); err != nil {
		return err
	}
	if err := syncFolders(draft); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return ErrInterrupted
	}
	if err := putInPlace(filepath.Join(draft, part), target); err != nil {
		return &Problem{
			Err:  fmt.Errorf("putting the new home in place: %w", err),
			Next: "nothing was made; if that folder is a mount point, name a folder in it",
		}
	}
	if err := disk.SyncFolder(filepath.Dir(target)); err != nil {
		return &Problem{
			Err:  fmt.Errorf("the new home is in place, but a power cut may undo that: %w", err),
			Next: "check the disk, and that you may read the folder; then make a backup",
		}
	}
	return nil
}

// explainWrite adds the next step when a new home cannot be written where it was to be.
func explainWrite(err error) error {
	_, explained := errors.AsType[*Problem](err)
	if _, ok := errors.AsType[*fs.PathError](err); !ok || explained {
		return err
	}
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return &Problem{Err: err, Next: "nothing was made; free some space there, or name another folder, and try again"}
	case errors.Is(err, syscall.EROFS), errors.Is(err, fs.ErrPermission):
		return &Problem{Err: err, Next: "nothing was made; name a folder that you may write to, or run this as a user who may"}
	}
	return err
}

// putInPlace gives the draft its name, in place of an empty folder if there is
// one: os.Rename replaces none by itself, and Rmdir removes nothing else.
func putInPlace(draft, target string) error {
	if err := syscall.Rmdir(target); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Rename(draft, target)
}

func draftOf(target string) string { return target + ".new" }

// checkVacant refuses a folder with anything in it, and what an earlier attempt
// left behind: it may hold keys, and another process may be at work on it.
func checkVacant(target string) error {
	if homeFileExists(draftOf(target)) {
		return &Problem{
			Err:  fmt.Errorf("%s is there: another command is making this home, or was killed while it did", draftOf(target)),
			Next: "if none is running, it is not a home and may be removed: rm -r " + shell.Quote(draftOf(target)),
		}
	}
	entries, err := os.ReadDir(target)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return &Problem{Err: err, Next: "nothing was changed; name a folder that is empty or not there yet"}
	}
	if len(entries) == 0 {
		return checkNotWorkingDir(target)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return &Problem{
		Err:  fmt.Errorf("%s is %w: it holds %s", target, ErrExists, strings.Join(names, ", ")),
		Next: "nothing was changed; name another folder, or move that one away",
	}
}

// checkNotWorkingDir refuses the current directory: it is replaced, and the caller would be
// left in the one that is gone.
func checkNotWorkingDir(target string) error {
	here, err := os.Stat(".")
	if err != nil {
		return nil // we stand nowhere
	}
	if there, err := os.Stat(target); err == nil && os.SameFile(here, there) {
		return &Problem{
			Err:  fmt.Errorf("%s is the folder you are in, and making a home replaces it", target),
			Next: "go to the folder above and name it from there",
		}
	}
	return nil
}

// makeFolders makes path and the folders above it. It returns those that were
// not there, the lowest first, even when it fails half-way.
func makeFolders(path string) ([]string, error) {
	var made []string
	for p := path; !homeFileExists(p); p = filepath.Dir(p) {
		made = append(made, p)
	}
	return made, os.MkdirAll(path, 0o755)
}

// removeFolders removes what makeFolders made. What somebody has put something
// in meanwhile stays, which is why errors do not matter.
func removeFolders(made []string) {
	for _, p := range made {
		_ = os.Remove(p)
	}
}

// syncFolders makes the names of all files below path last through a power cut.
// Each file was synced when it was written.
func syncFolders(path string) error {
	return filepath.WalkDir(path, func(p string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		return disk.SyncFolder(p)
	})
}

// writeFile writes a new file of a draft, synced.
func (h Home) writeFile(name string, content []byte, mode fs.FileMode) error {
	path := h.filePath(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return disk.WriteNew(path, content, mode)
}
