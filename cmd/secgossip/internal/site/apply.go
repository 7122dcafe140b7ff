package site

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// Order holds the files of a site, and the flags of `apply`.
type Order struct {
	Files    []File
	Prune    bool // remove the files of an earlier order that Files lacks
	IsDryRun bool // compare and check, but change nothing
	IsCheck  bool // the dry run only asks whether the host is up to date
}

// Report describes the effect of an Order on one host.
type Report struct {
	New, Changed, Removed, OnlyOnHost []string // names of files

	Mistakes    string   // lines of the check that has refused the files; the home is then unchanged
	Copies      string   // folder with the replaced files that Apply had not written; empty if there is none
	LostSigners []string // handlers that had signers, and have none afterwards
	Restart     []string // changed settings that need a restart
	Notes       []string // warnings of the check
	HasAgent    bool     // an agent runs with the home

	IsInterrupted bool // a dry run has found the files of an interrupted Apply
}

// IsUpToDate reports whether the host had exactly the files of the order.
func (r Report) IsUpToDate() bool {
	return len(r.New)+len(r.Changed)+len(r.Removed)+len(r.OnlyOnHost) == 0 && !r.IsInterrupted
}

// Agent is the agent of the home that Apply changes.
type Agent interface {
	IsRunning() bool
	// Reload makes the agent read the files. It returns the changed settings that need a restart.
	Reload() (restart []string, err error)
	// AwaitHandlers returns an error unless the agent soon lists a working handler for each title.
	AwaitHandlers(titles []string) error
}

// Apply checks the files of an order, stores them in the home, and reloads the agent. After an error, the home has its
// former files, unless the error states otherwise.
func Apply(home homedir.Home, order Order, agent Agent) (Report, error) {
	folder, err := filepath.Abs(string(home))
	if err != nil {
		return Report{}, err
	}
	if err := checkFiles(order.Files); err != nil {
		return Report{}, err
	}
	lock, err := lockOf(folder).Lock()
	if err != nil {
		return Report{}, problem.New(fmt.Errorf("another apply is changing %s", folder), "repeat the command later")
	}
	defer lock.Close()
	s := staging{home: folder, rename: os.Rename}
	isInterrupted := order.IsDryRun && s.hasUnfinishedChanges()
	if isInterrupted {
		s.subfolder = "dry-run"
	}
	if err := s.undoChanges(); err != nil { // left by a crash
		return Report{}, err
	}
	report, err := s.applyOrder(order, agent)
	if isInterrupted {
		report.IsInterrupted = true
		report.Notes = append(report.Notes, "an apply was interrupted; the next apply, start or reload undoes it")
	}
	if _, isOfDisk := errors.AsType[*os.PathError](err); isOfDisk && problem.FixOf(err) == nil {
		inHome := &os.PathError{Path: s.pathOf(""), Err: err} // the fix must name a folder that still exists
		err = problem.New(err, "nothing was changed there; {}", disk.SuggestWriteFix(inHome))
	}
	return report, err
}

// lockOf returns the folder whose lock excludes other calls of Apply. The agent has locked the home itself, and every
// user could lock one of the three folders.
func lockOf(home string) homedir.Home { return homedir.Home(filepath.Join(home, "node")) }

func (s staging) applyOrder(order Order, agent Agent) (Report, error) {
	changes, report, err := planChanges(s.home, order)
	if err != nil {
		return report, err
	}
	handlers, err := s.stageAndCheck(changes, &report)
	if report.HasAgent = agent.IsRunning(); !report.HasAgent {
		report.Restart = nil
	}
	if err != nil || report.Mistakes != "" || order.IsDryRun {
		return report, errors.Join(err, s.undoChanges())
	}
	delayProgramsWithoutEntry(s.home, changes, handlers)
	reload, verify := func() error { return nil }, func() error { return nil }
	isReloaded := false
	if report.HasAgent {
		reload = func() (err error) {
			isReloaded = true // even a failed reload may have applied a part
			report.Restart, err = agent.Reload()
			return err
		}
		verify = func() error { return agent.AwaitHandlers(lists.Convert(handlers, titleOf)) }
	}
	if report.Copies, err = keepCopies(s.home, changes); err == nil {
		err = s.commitChanges(changes, reload, verify)
	}
	if err == nil {
		_ = s.undoChanges() // only removes the folder, and the next call tries again
		return report, nil
	}
	if undoErr := s.undoChanges(); undoErr != nil {
		return report, problem.New(fmt.Errorf("%w; the former files are not restored: %w", err, undoErr),
			"fix that, and repeat the command. The next start or reload of the agent also restores the files")
	}
	if report.Copies != "" {
		_ = os.RemoveAll(report.Copies) // a further copy does no harm
	}
	if isReloaded {
		if _, reloadErr := agent.Reload(); reloadErr != nil {
			return report, problem.New(err, "the former files are restored, but the agent has not reloaded them; "+
				"{} shows the cause", problem.Here("secgossip doctor"))
		}
	}
	return report, problem.New(err, "the host has its former files; fix that, and repeat the command")
}

func (s staging) stageAndCheck(changes []change, report *Report) ([]handler.Spec, error) {
	if err := s.stageFiles(changes); err != nil {
		return nil, err
	}
	view, err := s.buildView(changes)
	if err != nil {
		return nil, err
	}
	return checkView(s.home, view, report), nil
}

// keepCopies links the foreign files that the changes replace into a new folder. It returns that folder, or "".
func keepCopies(home string, changes []change) (copies string, err error) {
	for _, c := range changes {
		if !c.isForeign {
			continue
		}
		if copies == "" {
			parent := filepath.Join(home, folderApplied)
			if err := makeFolder(parent); err != nil {
				return "", err
			}
			if copies, err = os.MkdirTemp(parent, time.Now().UTC().Format("replaced-20060102T150405Z-")); err != nil {
				return "", err
			}
			if err := disk.SyncFolder(parent); err != nil {
				return copies, err
			}
		}
		target := filepath.Join(copies, c.Name)
		if err := disk.MakeFolder(filepath.Dir(target)); err != nil {
			return copies, err
		}
		if err := os.Link(filepath.Join(home, c.Name), target); err != nil {
			return copies, err
		}
		if err := disk.SyncFolder(filepath.Dir(target)); err != nil {
			return copies, err
		}
	}
	return copies, nil
}

// Recover restores the former files if a crash has interrupted Apply, and reports whether it found such a change. It
// does nothing while Apply runs.
func Recover(home homedir.Home) (isUndone bool, _ error) {
	s := staging{home: string(home), rename: os.Rename}
	if !s.hasUnfinishedChanges() || lockOf(s.home).LockedBy() != "" {
		return false, nil
	}
	lock, err := lockOf(s.home).Lock()
	if err != nil { // LockedBy does not see the processes of another container
		return false, nil
	}
	defer lock.Close()
	return true, s.undoChanges()
}
