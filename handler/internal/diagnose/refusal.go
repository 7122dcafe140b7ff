package diagnose

import (
	"fmt"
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
	refusedMount      Refusal = "a disk that an action has mounted; use one action for the whole job"

	// These refusals only replace a success. A run that fails by itself may succeed at its next attempt.
	refusedWrite  Refusal = "a write; use $TMPDIR, or set `writable`"
	refusedSignal Refusal = "a signal; use an action"
)

// newLimitRefusal returns the refusal for a limit that a run has reached. It only replaces a success.
func newLimitRefusal(l limit) Refusal {
	return Refusal(fmt.Sprintf("more resources; raise `%s`", l.setting))
}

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

// findRefusal implements ApplyRefusal.
func findRefusal(r sandbox.Result, isAnswer bool) Refusal {
	if r.HasMissedMount {
		return refusedMount
	}
	if userChangePattern().Match(withoutSudoWarning(r.Stderr)) && !r.Refused.Has(sandbox.RefusedUserLookup) {
		return refusedUserChange // before the sockets, because no setting for sockets helps these programs
	}
	if refusal := FindRefusedSocket(r.Refused); refusal != "" || !r.HasSucceeded() {
		return refusal
	}
	if refusal := findIgnoredRefusal(withoutForeignText(r)); refusal != "" {
		return refusal
	}
	// The run may quote this error from a log. That is too little to fail an event, but a query is safe to ask again.
	if isAnswer && readOnlyErrorPattern().Match(r.Stderr.Bytes()) {
		return refusedWrite
	}
	return ""
}

// findIgnoredRefusal returns a refused limit, write or signal of a run that has exited with 0, or "". r must be a
// result of withoutForeignText.
func findIgnoredRefusal(r sandbox.Result) Refusal {
	for _, limit := range limits {
		if limit.isReached(r) {
			return newLimitRefusal(limit)
		}
	}
	isWrite := func(f refusedFile) bool { return !f.isRead }
	switch {
	case readOnlyErrorPattern().Match(r.Stderr.Bytes()), slices.ContainsFunc(findRefusedFiles(r.Stderr), isWrite):
		return refusedWrite
	case refusedSignalPattern().Match(r.Stderr.Bytes()):
		return refusedSignal
	}
	return ""
}
