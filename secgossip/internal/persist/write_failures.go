package persist

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/problem"
)

// WriteFailures tracks the state files whose last write failed. Their content is still in effect in memory, but
// is lost unless the operator frees disk space before the next restart.
type WriteFailures struct {
	logger *slog.Logger

	mu    sync.Mutex
	files map[string]failedFile
}

type failedFile struct {
	err        error
	lastLogged time.Time // when the error was last logged; zero if never
}

// logRepeatInterval is the interval at which the log repeats that a file cannot be written.
const logRepeatInterval = time.Hour

// NewWriteFailures returns an empty WriteFailures.
func NewWriteFailures(logger *slog.Logger) *WriteFailures {
	return &WriteFailures{logger: logger, files: make(map[string]failedFile)}
}

// KeyringFile is the name under which write errors of the keyring are recorded.
const KeyringFile = "keyring"

// RecordResult records the result of writing a file. A nil error clears an earlier failure. RecordResult logs a failure
// at most once an hour, and logs when the file can be written again.
func (w *WriteFailures) RecordResult(file string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	failure, recovery := "state file cannot be written; keeping the previous version and retrying",
		"state file can be written again"
	if file == KeyringFile {
		failure, recovery = "keyring cannot be written; keeping the current keys and retrying",
			"keyring can be written again"
	}
	f, hasFailed := w.files[file]
	switch {
	case err != nil:
		if time.Since(f.lastLogged) >= logRepeatInterval {
			f.lastLogged = time.Now()
			w.logger.Error(failure, slog.String("file", file), slog.Any("error", err))
		}
		w.files[file] = failedFile{err, f.lastLogged}
	case hasFailed:
		delete(w.files, file)
		w.logger.Info(recovery, slog.String("file", file))
	}
}

// Has reports whether the last write of a file failed.
func (w *WriteFailures) Has(file string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.files[file].err != nil
}

// Count returns the number of files whose last write failed.
func (w *WriteFailures) Count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.files)
}

// List returns the error text of each failed file, by file name.
func (w *WriteFailures) List() map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := make(map[string]string)
	for file, f := range w.files {
		all[file] = f.err.Error()
	}
	return all
}

// Remedy returns advice on how to fix the write error of the first failed file by name, or nil if no write has failed.
func (w *WriteFailures) Remedy() problem.Fix {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, file := range slices.Sorted(maps.Keys(w.files)) {
		return disk.SuggestWriteFix(w.files[file].err)
	}
	return nil
}

// Reasons is like List, but shortens system errors to the text of their errno, without paths.
func (w *WriteFailures) Reasons() map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := make(map[string]string)
	for file, f := range w.files {
		all[file] = f.err.Error()
		if reason, ok := errors.AsType[syscall.Errno](f.err); ok {
			all[file] = reason.Error()
		}
	}
	return all
}
