package action

import (
	"context"
	"encoding/json"
	"os"
	"strings"
	"syscall"
	"time"
)

// A service outlives the agent that has started it, as in an upgrade. So it also writes its result into a file, where
// the next agent finds it. The service locks that file as long as it runs. The file is not synced, because a lost
// result only counts as an interrupted run.

// resultFile is the content of that file. It contains no output.
type resultFile struct {
	RunID   string
	PID     int       // of the service
	End     time.Time `json:",omitzero"` // zero while the command is running
	Outcome Outcome
	Ending  Ending `json:",omitempty"`

	IsKilled bool `json:",omitzero"` // see Report

	Messages string `json:",omitempty"` // Report.Output of an action with a user

	Boot *pendingBoot `json:",omitempty"` // replaces Outcome and Ending
}

// killSignal makes a service close Action.Kill. A service of an earlier release ignores it.
const killSignal = syscall.SIGUSR1

func (a Action) resultPath() string { return strings.TrimSuffix(a.LockFile, ".lock") + ".result" }

// startResultFile records that this process runs the action. The caller must pass the report to finish. After an error,
// the action runs anyway, and the next agent would report it as interrupted.
func (a Action) startResultFile(ctx context.Context) (finish func(Report, *pendingBoot)) {
	if a.LockFile == "" {
		return func(Report, *pendingBoot) {}
	}
	file, err := awaitLock(ctx, a.resultPath())
	if err != nil {
		return func(Report, *pendingBoot) {}
	}
	content := resultFile{RunID: a.RunID, PID: os.Getpid()}
	write := func() {
		text, _ := json.Marshal(content) // cannot fail for this type
		// Overwriting needs no free space. The reader ignores the rest of a longer result.
		if _, err := file.WriteAt(text, 0); err == nil {
			_ = file.Truncate(int64(len(text)))
		}
	}
	write()
	return func(report Report, boot *pendingBoot) {
		content.End, content.Outcome, content.Ending = time.Now(), report.Outcome, report.Ending
		content.IsKilled, content.Boot = report.IsKilled, boot
		if a.HasUser() {
			content.Messages = string(report.Output)
		}
		write()
		file.Close()
	}
}

// readResultFile reports whether the file belongs to the run with RunID. An empty RunID stands for any run.
func (a Action) readResultFile() (content resultFile, isOwn bool) {
	file, err := os.OpenFile(a.resultPath(), os.O_RDONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return content, false
	}
	defer file.Close()
	err = json.NewDecoder(file).Decode(&content)
	return content, err == nil && (content.RunID == a.RunID || a.RunID == "")
}

// IsDetached reports whether a service has started the run with RunID.
func (a Action) IsDetached() bool {
	_, isOwn := a.readResultFile()
	return isOwn
}

// IsRunning reports whether any process holds a lock of the action, even a process that an earlier agent has started.
func (a Action) IsRunning() bool { return isLocked(a.LockFile) || isLocked(a.resultPath()) }

// CanEndDetached reports whether AwaitDetached can end a running service of the action.
func (a Action) CanEndDetached() bool { return isLocked(a.resultPath()) }

// AwaitDetached waits for the service of the run with RunID, and returns its report without output, and its end. If the
// service has left no result, or ctx ends first, the ending is Interrupted. Closing stop ends the command.
func (a Action) AwaitDetached(ctx context.Context, stop <-chan struct{}) (Report, time.Time) {
	kill := a.Kill
	for isLocked(a.resultPath()) && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(lockPollInterval):
		case <-stop:
			a.signalService(syscall.SIGTERM)
			stop = nil
		case <-kill:
			a.signalService(killSignal)
			kill = nil
		}
	}
	content, isOwn := a.readResultFile()
	if !isOwn || content.End.IsZero() {
		return Report{Outcome: NotCompleted("the action has left no result"), Ending: Interrupted}, time.Now()
	}
	if content.Boot != nil {
		return a.awaitBoot(ctx, stop, newSystemd(), *content.Boot), time.Now()
	}
	report := Report{Outcome: content.Outcome, Ending: content.Ending, IsKilled: content.IsKilled}
	report.Output = append(report.Output, content.Messages...)
	return report, content.End
}

// signalService sends a signal to the service of the run. The lock proves that the process id is still that service's.
func (a Action) signalService(signal syscall.Signal) {
	if content, isOwn := a.readResultFile(); isOwn && content.End.IsZero() && isLocked(a.resultPath()) {
		_ = syscall.Kill(content.PID, signal) // the service may just have ended
	}
}
