package action

import (
	"slices"
	"syscall"
	"time"
)

// This file ends a job cleanly. Programs get SIGINT first, as after Ctrl-C, because psql cancels its statement only
// then. Shells get SIGTERM, because a shell continues with its next line if a program handles SIGINT.

const (
	// ignoredInterruptTime is the time between SIGINT and SIGTERM for a program that ignores SIGINT.
	ignoredInterruptTime = time.Second

	// graceTime replaces CleanupTime if the agent is stopping, as for handlers.
	graceTime = 3 * time.Second

	// killTime limits the wait for killed processes, which may hang in the kernel.
	killTime = 2 * time.Second

	exitPollInterval = 10 * time.Millisecond
)

func isShell(name string) bool {
	return slices.Contains([]string{"sh", "bash", "dash", "ash", "ksh", "mksh", "zsh"}, name)
}

// isWrapper reports whether a program forwards signals to its child, and exits with that child. It gets no signal,
// because SIGINT would reach a shell, and SIGTERM would interrupt a cleanup.
func isWrapper(name string) bool {
	return slices.Contains([]string{"sudo", "su", "runuser", "timeout"}, name)
}

// termination describes how terminateJob has ended a job.
type termination struct {
	hasSignaled bool // the job still had a process
	hasKilled   bool // a process needed SIGKILL
}

// terminateJob ends the job whose shell has or had the process id leader. It kills the processes that remain after
// grace, or when kill is closed.
func terminateJob(leader int, grace time.Duration, kill <-chan struct{}) termination {
	begin := time.Now()
	deadline := begin.Add(grace)
	if !canListProcesses() {
		return terminateGroup(leader, deadline, kill)
	}
	job := newJob(leader)
	paused := job.pauseShells()
	if len(paused.members) == 0 {
		return termination{}
	}
	ignoring := paused.interruptMembers()
	paused.awaitMembers(time.Now().Add(ignoredInterruptTime), kill)
	terminatePrograms(ignoring)
	// Many programs abort their cleanup at a second signal, so that signal comes late.
	lateSignal := begin.Add(grace * 2 / 3)
	paused.awaitMembers(lateSignal, kill)
	terminatePrograms(paused.listPrograms(ignoring)) // a paused shell may have become a program since its SIGTERM
	paused.resumeIf(func(process) bool { return true })
	// A trap may start further processes. Bash also blocks SIGTERM for a fork, and so may start one more program.
	job.awaitProcesses(lateSignal, kill)
	terminatePrograms(job.listNewOrphans(paused.members))
	job.awaitProcesses(deadline, kill)
	return termination{hasSignaled: true, hasKilled: job.killProcesses()}
}

// awaitProcesses waits until the job has no process, the deadline has passed or kill is closed.
func (j *job) awaitProcesses(deadline time.Time, kill <-chan struct{}) {
	for time.Now().Before(deadline) {
		if members := j.listProcesses(); len(members) == 0 || len(awaitExits(members, deadline, kill)) > 0 {
			return
		}
	}
}

// listNewOrphans returns the processes of the job whose parent has exited, except those in known.
func (j *job) listNewOrphans(known []process) []process {
	members := j.listProcesses()
	return slices.DeleteFunc(slices.Clone(members), func(p process) bool {
		return slices.ContainsFunc(known, func(other process) bool { return other.pid == p.pid }) ||
			slices.ContainsFunc(members, func(other process) bool { return other.isParentOf(p) })
	})
}

// interruptMembers sends the first signals, and returns the programs that ignore SIGINT. The shells come first, so that
// no shell starts another line when its program exits.
func (j *pausedJob) interruptMembers() (ignoring []process) {
	var programs []process
	for _, p := range j.members {
		switch {
		case isShell(p.readName()):
			p.sendSignal(syscall.SIGTERM)
		case !j.isWrapping(p):
			programs = append(programs, p)
		}
	}
	// A program may ignore SIGINT during its cleanup, and may get it from its parent. So all checks precede all signals.
	for _, p := range programs {
		if p.isIgnoring(syscall.SIGINT) {
			ignoring = append(ignoring, p)
		}
	}
	for _, p := range programs {
		p.sendSignal(syscall.SIGINT)
	}
	return ignoring
}

// listPrograms returns the members that are now neither shells nor wrappers, except those in omitted.
func (j *pausedJob) listPrograms(omitted []process) []process {
	return slices.DeleteFunc(slices.Clone(j.members), func(p process) bool {
		return slices.Contains(omitted, p) || isShell(p.readName()) || j.isWrapping(p)
	})
}

func terminatePrograms(programs []process) {
	for _, p := range programs {
		if p.isRunning() {
			p.sendSignal(syscall.SIGTERM)
		}
	}
}

// killProcesses kills the processes of the job, waits for them, and reports whether there were any.
func (j *job) killProcesses() (hasKilled bool) {
	for deadline := time.Now().Add(killTime); time.Now().Before(deadline); hasKilled = true {
		members := j.listProcesses() // again, because a process may have forked before its signal
		if len(members) == 0 {
			break
		}
		for _, p := range members { // no shell may see the end of its program
			p.sendSignal(syscall.SIGSTOP)
		}
		for _, p := range members {
			p.sendSignal(syscall.SIGKILL)
		}
		awaitExits(members, deadline, nil)
	}
	return hasKilled
}

// awaitExits returns the processes that are still running at the deadline, or when kill is closed.
func awaitExits(all []process, deadline time.Time, kill <-chan struct{}) []process {
	remaining := slices.Clone(all)
	for {
		hasTime := awaitNextPoll(deadline, kill)
		remaining = slices.DeleteFunc(remaining, func(p process) bool { return !p.isRunning() })
		if len(remaining) == 0 || !hasTime {
			return remaining
		}
	}
}

// awaitNextPoll pauses, and reports whether the deadline is still ahead and kill is open.
func awaitNextPoll(deadline time.Time, kill <-chan struct{}) bool {
	select {
	case <-kill:
		return false
	case <-time.After(exitPollInterval):
		return time.Now().Before(deadline)
	}
}

// terminateGroup is like terminateJob, but reaches only the process group of the shell.
func terminateGroup(leader int, deadline time.Time, kill <-chan struct{}) termination {
	if syscall.Kill(-leader, syscall.SIGTERM) != nil {
		return termination{}
	}
	for awaitNextPoll(deadline, kill) && syscall.Kill(-leader, 0) == nil {
	}
	return termination{hasSignaled: true, hasKilled: syscall.Kill(-leader, syscall.SIGKILL) == nil}
}
