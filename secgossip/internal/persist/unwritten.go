package persist

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/disk"
)

// Unwritten knows which files of this node the disk did not take the last time. What
// they hold is in memory and counts; an operator must make room before the next start.
type Unwritten struct {
	logger *slog.Logger

	mu    sync.Mutex
	files map[string]*failedFile
}

type failedFile struct {
	err        error
	lastLogged time.Time // zero: never
}

// RetryEvery is how soon a file is written again that the disk did not take.
const RetryEvery = 5 * time.Second

// Retry writes such files again until ctx ends, each by the function of its name. A file
// without one has another way.
func (u *Unwritten) Retry(ctx context.Context, write map[string]func()) {
	tick := time.NewTicker(RetryEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for file, again := range write {
			if u.Has(file) {
				again()
			}
		}
	}
}

// logRepeatInterval is how often the log repeats that a file cannot be written.
const logRepeatInterval = time.Hour

// NewUnwritten returns a registry without a file.
func NewUnwritten(logger *slog.Logger) *Unwritten {
	return &Unwritten{logger: logger, files: make(map[string]*failedFile)}
}

// Mark notes how writing a file went.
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

// Note is Mark, and says so: once an hour that it cannot be written, and the end of it.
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

// Has reports whether the disk did not take a file.
func (u *Unwritten) Has(file string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.files[file] != nil
}

// Count returns how many files those are.
func (u *Unwritten) Count() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.files)
}

// List says of each file why.
func (u *Unwritten) List() map[string]string {
	u.mu.Lock()
	defer u.mu.Unlock()
	all := make(map[string]string)
	for file, f := range u.files {
		all[file] = f.err.Error()
	}
	return all
}

// Remedy returns what lets the first of them be written again.
func (u *Unwritten) Remedy() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, file := range slices.Sorted(maps.Keys(u.files)) {
		return disk.Remedy(u.files[file].err)
	}
	return ""
}

// Reasons says of each file why in a few words, without paths.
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
