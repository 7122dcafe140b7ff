package action

import (
	"slices"
	"syscall"
	"time"
)

// This file pauses the shells of a job while their programs exit. After SIGTERM, bash runs `trap … EXIT` at once, and
// does not wait for its child. The trap would then unmount a snapshot that the child still uses.

// pauseTime limits the wait for paused shells. A shell that is in vfork stops only after its child has continued.
const pauseTime = time.Second

// pausedJob holds the processes that a job had when its shells were paused.
type pausedJob struct {
	members []process
	paused  []process // a wrapper precedes its child
}

// pauseShells sends SIGSTOP to the shells of the job, and then lists its processes. Otherwise a program that starts
// between the listing and the signal for its shell would get no signal.
//
// It pauses a wrapper before the wrapper's child. sudo and su would otherwise pause themselves, at a moment that the
// caller cannot know.
func (j *job) pauseShells() *pausedJob {
	const maxListings = 10
	deadline := time.Now().Add(pauseTime)
	result := new(pausedJob)
	for range maxListings {
		result.members = j.listProcesses()
		count := len(result.paused)
		for _, p := range result.members {
			if result.canPause(p) {
				p.sendSignal(syscall.SIGSTOP)
				result.paused = append(result.paused, p)
			}
		}
		if len(result.paused) == count {
			break
		}
		// A shell completes a fork before it stops, and the next listing must contain that child.
		for slices.ContainsFunc(result.paused, process.isActive) && awaitNextPoll(deadline, nil) {
		}
	}
	return result
}

func (j *pausedJob) canPause(p process) bool {
	isPaused := slices.ContainsFunc(j.paused, func(other process) bool { return other.pid == p.pid })
	hasActiveWrapper := slices.ContainsFunc(j.members, func(other process) bool {
		return other.pid == p.parent && !other.isStopped && isWrapper(other.readName())
	})
	return !isPaused && !hasActiveWrapper && (isShell(p.readName()) || j.isWrapping(p))
}

// isWrapping reports whether p is a wrapper that has started its child.
func (j *pausedJob) isWrapping(p process) bool {
	return isWrapper(p.readName()) && slices.ContainsFunc(j.members, p.isParentOf)
}

// resumeIf continues each paused process for which canResume returns true. A child comes before its wrapper.
func (j *pausedJob) resumeIf(canResume func(process) bool) {
	for i := len(j.paused) - 1; i >= 0; i-- {
		if p := j.paused[i]; canResume(p) {
			p.sendSignal(syscall.SIGCONT)
			j.paused = slices.Delete(j.paused, i, i+1)
		}
	}
}

// canResume reports whether the children of a shell have ended. A wrapper only waits until its child continues, because
// sudo may have to forward the output of a cleanup.
func (j *pausedJob) canResume(p process) bool {
	if isWrapper(p.readName()) {
		return !slices.ContainsFunc(j.paused, p.isParentOf)
	}
	return !slices.ContainsFunc(j.members, func(other process) bool { return p.isParentOf(other) && other.isRunning() })
}

// awaitMembers waits until all members have ended, the deadline has passed or kill is closed. Meanwhile it continues
// each shell whose children have ended.
func (j *pausedJob) awaitMembers(deadline time.Time, kill <-chan struct{}) {
	for {
		j.resumeIf(j.canResume)
		if !slices.ContainsFunc(j.members, process.isRunning) || !awaitNextPoll(deadline, kill) {
			return
		}
	}
}
