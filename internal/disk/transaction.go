package disk

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// A transaction replaces files that belong together, such as a certificate and its credential. A kill or
// a power cut leaves all of the old ones or all of the new ones. These files lie in the folder meanwhile:
//
//	transaction    the list: what becomes of which file, and a second line once all new content is on disk
//	NAME.staged    the new content of a file, beside it
//
// The second line is the point of no return. Without it the next transaction removes the new content; with
// it the next one moves the content into place. Locate serves those who may only read.

const (
	ListName     = "transaction" // the name of the list
	StagedSuffix = ".staged"     // what the name of new content ends in

	// writerTimeout is how long a transaction waits for another one in the same folder, and readerPatience
	// how long a reader waits for one that is moving files. Both take some milliseconds.
	writerTimeout = 3 * time.Second
	readerTimeout = time.Second

	// maxTransactionFile bounds what is read of a list or of a file in a transaction, in bytes.
	maxTransactionFile = 1 << 20
)

// File says what becomes of one file in a transaction.
type File struct {
	Name    string      // below the folder, with slashes
	Content []byte      // nil removes the file
	Mode    fs.FileMode // of a file that is new; 0 is 0600. One that replaces another gets the mode and owner of that
}

// entry is a File as the list has it.
type entry struct {
	Name    string `json:"name"`
	Removed bool   `json:"removed,omitempty"`
	Sum     string `json:"sha256"` // of the new content, or of the content that is removed
}

// transaction is the list of a folder, opened and locked.
type transaction struct {
	folder      string
	list        *os.File
	entries     []entry
	isCommitted bool
}

// Transact replaces files of a folder together. It first ends what a killed transaction has left there. Then
// plan returns the new files: no other transaction changes the folder meanwhile, so plan can read what it
// replaces. After an error either all old files count or all new ones, which the error then says.
func Transact(folder string, plan func() ([]File, error)) error {
	t, err := openTransaction(folder, os.O_CREATE)
	for ; err == nil && len(t.entries) > 0; t, err = openTransaction(folder, os.O_CREATE) {
		if err := t.finishTransaction(); err != nil {
			return err
		}
	}
	if err != nil {
		return err
	}
	files, err := plan()
	if err == nil {
		err = t.commit(files)
	}
	return errors.Join(err, t.finishTransaction())
}

// Recover ends what a killed transaction has left in a folder. Where this process may not write, it changes
// nothing: Locate finds the files that count.
func Recover(folder string) error {
	t, err := openTransaction(folder, 0)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return nil
	case err != nil:
		return err
	}
	return t.finishTransaction()
}

// Locate returns the path of a file of a folder: that of its new content, if a transaction was killed after
// its point of no return. It changes nothing.
func Locate(folder, name string) string {
	path := filepath.Join(folder, filepath.FromSlash(name))
	list, err := os.Open(filepath.Join(folder, ListName))
	if err != nil {
		return path // as nearly always
	}
	defer list.Close()
	t := &transaction{folder: folder, list: list}
	if t.read(); !t.isCommitted {
		return path
	}
	// Whoever moves the files holds the lock. Afterwards the list is gone.
	if lock(list, false, readerTimeout) && !isStillAtPath(list, list.Name()) {
		return path
	}
	complete, unread := t.isComplete()
	i := slices.IndexFunc(t.entries, func(e entry) bool { return e.Name == name })
	if i < 0 || unread == nil && !complete {
		return path
	}
	staged := t.stagedPath(t.entries[i]) // where nothing is, if the file is removed
	inPlace, err := t.isInPlace(t.entries[i])
	if inPlace || errors.Join(unread, err) != nil && !fileExists(staged) {
		return path
	}
	return staged
}

// openTransaction opens and locks the list of a folder.
func openTransaction(folder string, create int) (*transaction, error) {
	path := filepath.Join(folder, ListName)
	for {
		list, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND|create, 0o644)
		if err != nil {
			return nil, err
		}
		if !lock(list, true, writerTimeout) {
			list.Close()
			return nil, fmt.Errorf("another process is replacing files in %q", folder)
		}
		if isStillAtPath(list, path) {
			t := &transaction{folder: folder, list: list}
			return t, t.read()
		}
		list.Close() // the transaction before this one has removed it
	}
}

// isStillAtPath reports whether a path still leads to an open file.
func isStillAtPath(file *os.File, path string) bool {
	opened, err := file.Stat()
	named, nameErr := os.Lstat(path)
	return err == nil && nameErr == nil && os.SameFile(opened, named)
}

// read parses the list. A first line that is not whole stands for nothing: no file was staged before it was
// on disk.
func (t *transaction) read() error {
	raw, err := io.ReadAll(io.LimitReader(t.list, maxTransactionFile))
	if err != nil {
		return err
	}
	line, rest, _ := bytes.Cut(raw, []byte("\n"))
	var entries []entry
	if json.Unmarshal(line, &entries) != nil || slices.ContainsFunc(entries, func(e entry) bool { return !filepath.IsLocal(filepath.FromSlash(e.Name)) }) {
		return nil
	}
	t.entries, t.isCommitted = entries, string(rest) == commitLine(line)
	return nil
}

// commitLine is the second line of a list.
func commitLine(first []byte) string { return "committed " + hashContent(first) + "\n" }

// commit stages files up to the point of no return.
func (t *transaction) commit(files []File) error {
	var entries []entry
	var changed []File
	for _, f := range files {
		e := entry{Name: f.Name, Sum: hashContent(f.Content), Removed: f.Content == nil}
		former, err := hashFile(t.pathInFolder(e)) // what cannot be read can be replaced all the same
		if e.Removed {
			if err != nil {
				return err
			}
			e.Sum = former
		}
		if e.Removed && former != "" || !e.Removed && former != e.Sum {
			entries, changed = append(entries, e), append(changed, f)
		}
	}
	if len(entries) == 0 {
		return nil
	}
	line, err := json.Marshal(entries)
	if err != nil {
		return err
	}
	err = t.takeStep("write the list", func() error {
		if err := t.list.Truncate(0); err != nil { // a power cut may have left a part of a line
			return err
		}
		_, err := t.list.Write(append(line, '\n'))
		return err
	})
	if err == nil {
		err = t.takeStep("sync the list", t.list.Sync)
	}
	if err == nil {
		err = t.takeStep("sync the folder of the list", func() error { return SyncFolder(t.folder) })
	}
	if err != nil {
		return err
	}
	t.entries = entries
	for _, f := range changed {
		if len(f.Content) > maxTransactionFile {
			return fmt.Errorf("%s: %d bytes are too much for a transaction", f.Name, len(f.Content))
		}
		if f.Content != nil {
			if err := t.stageFile(f); err != nil {
				return err
			}
		}
	}
	if err := t.syncFolders(); err != nil {
		return err
	}
	if err := t.takeStep("commit", func() error { _, err := t.list.WriteString(commitLine(line)); return err }); err != nil {
		return err
	}
	if err := t.takeStep("sync the commit", t.list.Sync); err != nil {
		// What is on disk is not known. Without the new content nothing of it counts: see isComplete.
		return err
	}
	t.isCommitted = true
	return nil
}

// stageFile writes the new content of a file.
func (t *transaction) stageFile(f File) error {
	path := t.pathInFolder(entry{Name: f.Name})
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	staged := path + StagedSuffix
	for _, left := range []string{staged, path + ".new"} { // the second by earlier releases
		if err := os.Remove(left); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return t.takeStep("stage "+f.Name, func() error {
		if err := WriteNew(staged, f.Content, 0o600); err != nil {
			return err
		}
		former, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			if f.Mode == 0 {
				return nil
			}
			return os.Chmod(staged, f.Mode)
		}
		if err != nil {
			return err
		}
		return copyPermissions(staged, former)
	})
}

// finishTransaction completes a transaction that was committed, and undoes another. Then it removes the list.
func (t *transaction) finishTransaction() error {
	defer t.list.Close()
	complete, err := t.isComplete()
	if !t.isCommitted || err == nil && !complete {
		return errors.Join(t.discard(), t.removeList())
	}
	if err == nil {
		err = t.renameStaged()
	}
	if err == nil {
		err = t.removeList()
	}
	if err != nil {
		return fmt.Errorf("the new files are complete, and the next attempt puts them in place: %w", err)
	}
	return nil
}

func (t *transaction) discard() error {
	var problems []error
	for _, e := range t.entries {
		err := t.takeStep("discard "+e.Name, func() error { return os.Remove(t.stagedPath(e)) })
		if !errors.Is(err, fs.ErrNotExist) {
			problems = append(problems, err)
		}
	}
	return errors.Join(problems...)
}

func (t *transaction) removeList() error {
	if err := t.takeStep("remove the list", func() error { return os.Remove(t.list.Name()) }); err != nil {
		return err
	}
	if len(t.entries) == 0 {
		return nil // nothing depends on it
	}
	return t.takeStep("sync the folder of the list", func() error { return SyncFolder(t.folder) })
}

// renameStaged gives the new files their names.
func (t *transaction) renameStaged() error {
	for _, e := range t.entries {
		path, staged := t.pathInFolder(e), t.stagedPath(e)
		from := staged
		if e.Removed {
			from = path
		}
		sum, err := hashFile(from)
		if err != nil {
			return err
		}
		do := func() error { return os.Rename(staged, path) }
		switch {
		case !fileExists(from), e.Removed && sum != e.Sum:
			continue // it was done before
		case e.Removed:
			do = func() error { return os.Remove(path) }
		case sum != e.Sum: // of a later transaction, or of who else may write there
			do = func() error { return os.Remove(staged) }
		}
		if err := t.takeStep("move "+e.Name, do); err != nil {
			return err
		}
	}
	return t.syncFolders()
}

// isComplete reports whether all new content is there. It is not if the list is that of a transaction which
// has ended, brought back by a power cut.
func (t *transaction) isComplete() (bool, error) {
	for _, e := range t.entries {
		if e.Removed {
			continue
		}
		sum, err := hashFile(t.stagedPath(e))
		if err != nil {
			return false, err
		}
		if sum == e.Sum {
			continue
		}
		if inPlace, err := t.isInPlace(e); err != nil || !inPlace {
			return false, err
		}
	}
	return true, nil
}

// isInPlace reports whether a file is as it is to be.
func (t *transaction) isInPlace(e entry) (bool, error) {
	sum, err := hashFile(t.pathInFolder(e))
	return (sum == e.Sum) != e.Removed, err
}

// syncFolders syncs the folders of all files, and the one above them: it may have a new one.
func (t *transaction) syncFolders() error {
	folders := []string{t.folder}
	for _, e := range t.entries {
		if folder := filepath.Dir(t.pathInFolder(e)); !slices.Contains(folders, folder) {
			folders = append(folders, folder)
		}
	}
	for _, folder := range folders {
		if err := t.takeStep("sync "+filepath.Base(folder), func() error { return SyncFolder(folder) }); err != nil {
			return err
		}
	}
	return nil
}

// pathInFolder is where a file lies, behind a link that nobody else can have made.
func (t *transaction) pathInFolder(e entry) string {
	path := filepath.Join(t.folder, filepath.FromSlash(e.Name))
	if info, err := os.Lstat(path); err == nil && info.Mode()&fs.ModeSymlink != 0 && hasTrustedOwner(info) {
		if real, err := filepath.EvalSymlinks(path); err == nil {
			return real
		}
	}
	return path
}

// stagedPath is where the new content of a file lies.
func (t *transaction) stagedPath(e entry) string { return t.pathInFolder(e) + StagedSuffix }

func fileExists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func hashContent(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// hashFile returns the sum of a file's content, and nothing if there is no such file. An error says that the
// file cannot be read now, and nothing of what is in it.
func hashFile(path string) (string, error) {
	info, err := os.Lstat(path)
	if err == nil && !info.Mode().IsRegular() {
		return "", nil
	}
	var file *os.File
	if err == nil {
		file, err = openNonblocking(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer file.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, io.LimitReader(file, maxTransactionFile)); err != nil {
		return "", err
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}
