package diagnose

import (
	"slices"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
)

// Refusal is an operation whose refusal fails a run, with the setting that allows it. Its text reveals no details of
// this host, so each caller may read it.
type Refusal string

func (r Refusal) Error() string { return "the sandbox refused " + string(r) }

const (
	refusedLookup     Refusal = "a lookup of a user or group; set `unix-sockets: yes`, or use an action"
	refusedNetwork    Refusal = "network access; set `network: yes`, or use an action"
	refusedUnixSocket Refusal = "a Unix socket; set `unix-sockets: yes`, or use an action"
	refusedUserChange Refusal = "su, sudo or runuser; set `user`, or use an action"

	// These refusals only withhold an answer.
	refusedLimit  Refusal = "more resources; raise `memory`, `processes` or `scratch-size`"
	refusedWrite  Refusal = "a write; use $TMPDIR, or set `writable`"
	refusedSignal Refusal = "a signal; use an action"
)

// ApplyRefusal returns the refusal that fails a run, or "". If the run has exited with 0, the refusal becomes its
// error, because scripts often take an error for a fact, as in `curl -f URL || echo down`. isAnswer is true for a
// query.
func ApplyRefusal(r *sandbox.Result, isAnswer bool) Refusal {
	refusal := findRefusal(*r, isAnswer)
	if refusal == "" || !r.HasSucceeded() {
		return refusal
	}
	r.ExitCode, r.Err = -1, refusal
	if isAnswer {
		r.Stdout, r.WholeStdout = sandbox.Output{}, nil // the caller also sees the output of a failed run
	}
	return refusal
}

// FindRefusedSocket returns the refusal of a socket that fails a run, or "". A lost line for syslog changes no result.
func FindRefusedSocket(refused sandbox.Refusals) Refusal {
	switch {
	case refused.Has(sandbox.RefusedUserLookup):
		return refusedLookup
	case refused.Has(sandbox.RefusedNetwork):
		return refusedNetwork
	case refused.Has(sandbox.RefusedUnixSocket):
		return refusedUnixSocket
	}
	return ""
}

// findRefusal implements ApplyRefusal. The kernel does not report refused writes, and a run may quote their error
// messages from a log. So these messages only withhold an answer.
func findRefusal(r sandbox.Result, isAnswer bool) Refusal {
	stderr := r.Stderr.Bytes()
	if userChangePattern().Match(stderr) && !r.Refused.Has(sandbox.RefusedUserLookup) {
		return refusedUserChange // first, because no setting for sockets helps these programs
	}
	if refusal := FindRefusedSocket(r.Refused); refusal != "" || !isAnswer || !r.HasSucceeded() {
		return refusal
	}
	ownErrors := withoutForeignText(r).Stderr
	isWrite := func(f refusedFile) bool { return !f.isRead }
	switch {
	case r.ReachedLimits != sandbox.ReachedLimits{}:
		return refusedLimit
	case readOnlyErrorPattern().Match(stderr), slices.ContainsFunc(findRefusedFiles(ownErrors), isWrite):
		return refusedWrite
	case refusedSignalPattern().Match(ownErrors.Bytes()):
		return refusedSignal
	}
	return ""
}
