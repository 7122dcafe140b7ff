package runlog

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
)

// This file stores the output of the runs that cause a warning. The journal decides which runs do.

// failuresFileName is the name of the file in its folder. It holds a list of savedOutput for each job.
const failuresFileName = "failures"

// failuresPause is the time between two writes for repeated failures, and after an error.
const failuresPause = time.Minute

// failuresFile describes the content of the file.
type failuresFile struct {
	isOutdated atomic.Bool // a failure is newer than the file

	mu        sync.Mutex // taken before Log.syncMu
	kinds     map[failureKind]bool
	writtenAt time.Time
	hasError  bool
}

// failureKind identifies the failures that repeat each other.
type failureKind struct {
	job, event, argument, reason string
	exitCode                     int
}

func listFailureKinds(failures []Run) map[failureKind]bool {
	kinds := make(map[failureKind]bool)
	for _, run := range failures {
		event := run.Event.KindName() + ":" + run.Event.Name
		kinds[failureKind{run.Key, event, run.Argument, run.Output.Error, run.Output.ExitCode}] = true
	}
	return kinds
}

type savedOutput struct {
	Job Ref
	Run *Output
}

func (l *Log) listFailures() []Run {
	l.mu.Lock()
	defer l.mu.Unlock()
	return keepFailures(l.listWithOutputLocked())
}

// saveFailures writes the file if a kind of failure is new or has ended. Repeated failures wait for failuresPause,
// unless isFinal is true. After an error, a later call tries again.
func (l *Log) saveFailures(isFinal bool) {
	f := &l.failures
	f.mu.Lock()
	defer f.mu.Unlock()
	isPauseOver := isFinal || time.Since(f.writtenAt) >= failuresPause
	isOutdated := isPauseOver && f.isOutdated.Swap(false) // first, so that no later failure is missed
	failures := l.listFailures()
	kinds := listFailureKinds(failures)
	if !isOutdated && (f.hasError || maps.Equal(kinds, f.kinds)) {
		return
	}
	byJob := make(map[string][]savedOutput)
	for _, run := range slices.Backward(failures) {
		byJob[run.Key] = append(byJob[run.Key], savedOutput{run.Ref(), run.Output.readCurrent().shorten()})
	}
	err := l.SyncImports()
	if err == nil {
		err = disk.WriteJSON(filepath.Join(l.config.Folder, failuresFileName), byJob)
	}
	if err != nil && !f.hasError {
		l.logger.Warn("cannot save the output of failed runs, so a restart would discard it", "error", err)
	}
	f.kinds, f.writtenAt, f.hasError = kinds, time.Now(), err != nil
	if f.hasError || slices.ContainsFunc(failures, func(run Run) bool { return run.Output.Refresh != nil }) {
		f.isOutdated.Store(true)
	}
}

// LoadFailures attaches the saved output to its runs. Call it once, after ImportHistory.
func (l *Log) LoadFailures() {
	var byJob map[string][]earlierFailure
	if err := disk.ReadJSON(filepath.Join(l.config.Folder, failuresFileName), &byJob); err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			l.logger.Warn("cannot read the output of the runs that failed before the restart", "error", err)
		}
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []savedOutput
	for _, title := range slices.Sorted(maps.Keys(byJob)) {
		all = append(all, l.convertFailuresLocked(KeyOfTitle(title, 0), byJob[title])...)
	}
	slices.SortStableFunc(all, func(a, b savedOutput) int { return a.Run.Begin.Compare(b.Run.Begin) })
	for _, saved := range all {
		if run, _ := l.findRunLocked(saved.Job); run.IsWarning {
			saved.Run.IsFailure = true
			l.setOutputLocked(saved.Job, saved.Run)
			l.noteOutputLocked(saved.Job)
		}
	}
	failures := keepFailures(l.listWithOutputLocked())
	l.failures.kinds = listFailureKinds(failures)
	l.failures.isOutdated.Store(l.isLoaded && (l.hasImports || len(failures) < len(all)))
}
