package persist

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/disk"
)

// Unwritten tracks the state files whose last write failed. Their content is still in effect in memory, but
// is lost unless the operator frees disk space before the next restart.
type Unwritten struct {
	logger *slog.Logger

	mu    sync.Mutex
	files map[string]*failedFile
}

type failedFile struct {
	err        error
	lastLogged time.Time // when the error was last logged; zero if never
}

// logRepeatInterval is the interval at which the log repeats that a file cannot be written.
const logRepeatInterval = time.Hour

// NewUnwritten returns an empty Unwritten.
func NewUnwritten(logger *slog.Logger) *Unwritten {
	return &Unwritten{logger: logger, files: make(map[string]*failedFile)}
}

// Mark records the result of writing a file. A nil error clears an earlier failure.
func (u *Unwritten) Mark(file string, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.markLocked(file, err)
}

func (u *Unwritten) markLocked(file string, err error) *failedFile {
	if err == nil {
		delete(u.files, file)
		return nil
	}
	if u.files[file] == nil {
		u.files[file] = new(failedFile)
	}
	u.files[file].err = err
	return u.files[file]
}

// Note is like Mark, but also logs. It logs a failure at most once an hour, and logs when the file can be
// written again.
func (u *Unwritten) Note(file string, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	before := u.files[file]
	f := u.markLocked(file, err)
	switch now := time.Now(); {
	case f == nil && before != nil:
		u.logger.Info("state file can be written again", slog.String("file", file))
	case f != nil && (f.lastLogged.IsZero() || now.Sub(f.lastLogged) >= logRepeatInterval):
		f.lastLogged = now
		u.logger.Error("state file cannot be written: its old version stays, and the agent retries", slog.String("file", file), slog.Any("error", err))
	}
}

// Has reports whether the last write of a file failed.
func (u *Unwritten) Has(file string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.files[file] != nil
}

// Count returns the number of files whose last write failed.
func (u *Unwritten) Count() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.files)
}

// List returns the error text of each failed file, by file name.
func (u *Unwritten) List() map[string]string {
	u.mu.Lock()
	defer u.mu.Unlock()
	all := make(map[string]string)
	for file, f := range u.files {
		all[file] = f.err.Error()
	}
	return all
}

// Remedy returns advice on how to fix the write error of the first failed file by name, or "" if no write has
// failed.
func (u *Unwritten) Remedy() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, file := range slices.Sorted(maps.Keys(u.files)) {
		return disk.Remedy(u.files[file].err)
	}
	return ""
}

// Reasons is like List, but shortens system errors to the text of their errno, without paths.
func (u *Unwritten) Reasons() map[string]string {
	u.mu.Lock()
	defer u.mu.Unlock()
	all := make(map[string]string)
	for file, f := range u.files {
		all[file] = f.err.Error()
		if reason, ok := errors.AsType[syscall.Errno](f.err); ok {
			all[file] = reason.Error()
		}
	}
	return all
}
