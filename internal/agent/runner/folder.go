package runner

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/limit/pace"
)

// handlerFolder holds the state of the home's folder of handlers, whose programs need no setting and no reload.
type handlerFolder struct {
	changeCh   chan struct{}          // signals that the folder may have changed
	files      []settings.FolderEntry // content at the latest update; only serveReloads uses it
	hasUpdated bool                   // updateFolder has run
	failure    atomic.Pointer[error]  // result of the latest update; nil after a reload

	// updateMu is held during an update. Events wait for it, so that an event finds a program that was just copied.
	updateMu sync.Mutex
}

// A file may be in the middle of a copy, or an editor may be replacing it. An update therefore waits until the folder
// has been unchanged for folderStableTime.
const (
	folderStableTime      = 200 * time.Millisecond
	maxFolderStableChecks = 10
)

// withFolderHandlers returns the settings with the handlers in the folder of the home.
func withFolderHandlers(home homedir.Home, chosen settings.Settings) settings.Settings {
	chosen, _ = chosen.WithFolderHandlers(settings.ListFolder(home)) // updateFolder logs the warnings
	return chosen
}

func (f *handlerFolder) noteChange() { pace.WakeLoop(f.changeCh) }

// describeFailure returns the folder as an unused file if the latest update has failed.
func (f *handlerFolder) describeFailure(home homedir.Home) []settings.UnusedFile {
	err := f.failure.Load()
	if err == nil || *err == nil {
		return nil
	}
	return []settings.UnusedFile{{
		Path:   home.Handlers(),
		Reason: "the changes in the folder of handlers have no effect: " + summarizeMistakes(*err),
		Fix:    "correct this, and run `secgossip reload`", Filters: settings.FiltersForAllNames(),
	}}
}

// awaitUpdate waits for the end of an update that is in progress.
func (f *handlerFolder) awaitUpdate() {
	f.updateMu.Lock()
	defer f.updateMu.Unlock()
}

// updateFolder adds and removes handlers if the folder has changed. It does not apply the settings files, because an
// administrator may not have finished editing them. A program that cannot run becomes a degraded handler.
func (r *Runner) updateFolder(l *link.Link) error {
	r.reloadMu.Lock()
	defer r.reloadMu.Unlock()
	files, isFirst := settings.ListFolder(r.home), !r.folder.hasUpdated
	r.folder.hasUpdated = true
	if slices.Equal(files, r.folder.files) {
		return nil
	}
	if isFirst && r.hasFolderHandlers(files) { // an update would cancel the pause after a release that crashed the host
		r.adoptFolder(files)
		return nil
	}
	r.folder.updateMu.Lock()
	defer r.folder.updateMu.Unlock()
	// Request all events during the update, because a new program may handle any name.
	if err := l.Send(&link.EventFilter{All: true}); err != nil {
		return err
	}
	for range maxFolderStableChecks {
		time.Sleep(folderStableTime)
		before := files
		files = settings.ListFolder(r.home)
		if slices.Equal(files, before) {
			return r.applyFolderHandlers(l, files)
		}
	}
	r.folder.files = nil // the next change or health report starts another update
	return nil
}

// hasFolderHandlers reports whether the start or the latest reload has found the same programs as files.
func (r *Runner) hasFolderHandlers(files []settings.FolderEntry) bool {
	current := r.currentSettings.Load()
	chosen, _ := current.WithFolderHandlers(files)
	return slices.EqualFunc(current.Handlers, chosen.Handlers, func(a, b handler.Spec) bool { return a.Name == b.Name })
}

// adoptFolder stores the content of the folder, logs the files that do not run, and returns the resulting settings.
func (r *Runner) adoptFolder(files []settings.FolderEntry) settings.Settings {
	r.folder.files = files
	chosen, skipped := r.currentSettings.Load().WithFolderHandlers(files)
	for _, file := range skipped {
		if !file.MayBeIntended {
			r.logger.Warn("ignoring a file in the handlers folder", "reason", file.String())
		}
	}
	return chosen
}

// applyFolderHandlers replaces the handlers of the folder with the programs in files.
func (r *Runner) applyFolderHandlers(l *link.Link, files []settings.FolderEntry) (err error) {
	defer func() { r.folder.failure.Store(&err) }()
	chosen := r.adoptFolder(files)
	// A new program waits for a reload if the files already have its entry, which may name signers.
	isConfigured, running := r.inspectSettings().Settings.FindConfiguredHandlers(), r.engine.Stats()
	chosen.Handlers = slices.DeleteFunc(chosen.Handlers, func(spec handler.Spec) bool {
		return spec.LacksEntry && isConfigured[spec.Name] &&
			!slices.ContainsFunc(running, func(s handler.Stats) bool { return s.Spec.Name == spec.Name })
	})
	if err := r.host.CheckDescriptors(chosen.MaxConcurrentRuns()); err != nil {
		return err
	}
	changes, err := r.engine.Update(chosen.Handlers, chosen.HandlerDefaults)
	if err != nil {
		return err
	}
	ReloadResult{Handlers: changes}.logChanges(r.logger)
	return sendEventFilter(l, chosen.Handlers)
}
