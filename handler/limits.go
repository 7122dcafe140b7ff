package handler

import (
	"regexp"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
	"github.com/secgossip/secgossip/internal/parse/pattern"
)

// limit is a resource limit that a run can reach. The kernel reports most limits only to the program, so they
// are recognized by the error messages of shells, language runtimes and the C library.
type limit struct {
	resource, pronoun  string
	setting            string
	errorPattern       func() *regexp.Regexp
	signal             syscall.Signal                           // signal that the kernel sends at this limit, or 0
	isReportedByKernel func(reached sandbox.ReachedLimits) bool // reads the kernel's counter; nil if there is none
}

// signalFileTooLarge is SIGXFSZ on Linux. Package syscall does not define that signal on all platforms.
const signalFileTooLarge syscall.Signal = 25

var limits = []limit{
	{
		resource: "memory", pronoun: "it", setting: "memory",
		errorPattern: pattern.New(`(?im)cannot allocate memory|\bout of memory\b|insufficient memory|not enough memory|MemoryError\b|\bbad_alloc\b|\bENOMEM\b|` +
			`memory exhausted|os::commit_memory|could not reserve enough space|GC heap initialization failed`),
		isReportedByKernel: func(r sandbox.ReachedLimits) bool { return r.Memory },
	},
	{
		// A thread that gets no memory for its stack causes the same messages.
		resource: "processes or threads", pronoun: "them", setting: "processes, and memory if it has few,",
		errorPattern: pattern.New(`(?im)can(?:'t|not) start new thread|can(?:'t|not) fork|unable to create (?:new )?native thread|pthread_create.*(?:fail|unavailable)|` +
			`failed to create new OS thread|(?:fork|clone|thread|process|spawn)\S* .*(?:resource temporarily unavailable|\bEAGAIN\b)|(?s:fork.{0,200}\[Errno 11\])`),
		isReportedByKernel: func(r sandbox.ReachedLimits) bool { return r.Processes },
	},
	{
		resource: "open files", pronoun: "them", setting: "open-files",
		errorPattern: pattern.New(`(?i)too many open files|\bEMFILE\b|Error loading java\.security file`),
	},
	{
		resource: "bytes in one file", pronoun: "them", setting: "file-size",
		errorPattern: pattern.New(`(?i)file too large|file size limit exceeded|\bEFBIG\b`), signal: signalFileTooLarge,
	},
	{
		resource: "in the temporary folder", pronoun: "it", setting: "scratch-size",
		errorPattern: pattern.New(
			`(?i)secgossip-run-.*no space left on device|no space left on device.*secgossip-run-`),
		isReportedByKernel: func(r sandbox.ReachedLimits) bool { return r.Scratch },
	},
}

// isReached reports whether the run reached this limit.
func (l limit) isReached(r sandbox.Result) bool {
	const shell = 128 // a shell exits with 128 plus the signal number
	return l.errorPattern().Match(r.Stderr.Bytes()) ||
		l.isReportedByKernel != nil && l.isReportedByKernel(r.ReachedLimits) ||
		l.signal != 0 && (r.Signal == l.signal || r.ExitCode == shell+int(l.signal))
}

// isQueryExpired reports whether e is a query whose deadline has passed.
func (e Event) isQueryExpired() bool { return !e.Deadline.IsZero() && !time.Now().Before(e.Deadline) }

// timeoutNote returns the note for a run that timed out. The note explains how to allow more time, unless
// the run had a refusal. Many programs retry a refused operation forever.
func timeoutNote(e Event, hadRefusal bool) string {
	if hadRefusal {
		return "killed: its time was over; fix the refusal first, because the program may have waited for that operation"
	}
	if e.isQueryExpired() {
		return "killed: the time of the query was over; to allow more, ask it with a longer --timeout"
	}
	return "killed: its time was over; to allow more, set timeout in its entry of handlers, or handler-timeout for all"
}
