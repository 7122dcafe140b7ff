package setupcmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
)

// checkHostsAreReady returns an error if a host has failed before any host got keys.
func (s *listSetup) checkHostsAreReady() error {
	names := s.joinNames((*listedHost).hasFailed)
	if names == "" {
		return nil
	}
	err := fmt.Errorf("these hosts are not ready: %s", names)
	if slices.ContainsFunc(s.hosts, func(h *listedHost) bool { return errors.Is(h.err, via.ErrNoLogin) }) {
		return problem.New(err, "check that {} has your own logins for them. If a host is only slow, raise --timeout",
			s.path)
	}
	hasOtherError := func(h *listedHost) bool { return h.hasFailed() && !errors.Is(h.err, via.ErrOtherKey) }
	if !slices.ContainsFunc(s.hosts, hasOtherError) {
		return exitError{err.Error(), session.ExitUsage} // as if a later step had compared the keys
	}
	return err
}

// printFailures prints the error and the hint of each host and of the backup.
func (s *listSetup) printFailures() {
	printFailure := func(subject string, err error) {
		s.e.Warn("{}: {}", subject, term.SafeLines(rpc.ErrorText(err)))
		if hint := session.HintOf(err); hint != nil {
			s.e.Warn("{}: hint: {}", subject, term.SafeLines(s.e.LocalizeHint(hint)))
		}
	}
	for _, h := range s.hosts {
		if h.hasFailed() {
			printFailure(string(h.Node), h.err)
		}
	}
	if s.backupError != nil {
		printFailure("backup", s.backupError)
	}
}

// summarizeFailures returns an error if the backup or a host has failed. It has the exit code of the backup, or else of
// the first failed host. But ExitSilent promises that all other steps are done, so any other code comes first.
func (s *listSetup) summarizeFailures() error {
	var facts []string
	var codes []int
	if s.backupError != nil {
		facts = append(facts, "the backup was not written")
		codes = append(codes, session.ExitCode(s.backupError))
	}
	if names := s.joinNames((*listedHost).hasFailed); names != "" {
		facts = append(facts, "these hosts are not finished: "+names)
	}
	if len(facts) == 0 {
		return nil
	}
	for _, h := range s.hosts {
		if code := session.ExitCode(h.err); h.hasFailed() && code != session.ExitSilent {
			codes = append(codes, code)
		}
	}
	codes = append(codes, session.ExitSilent)
	return exitError{strings.Join(facts, ", and "), codes[0]}
}

// exitError is an error with a chosen exit code. It hides the codes of its causes.
type exitError struct {
	text string
	code int
}

func (e exitError) Error() string { return e.text }

// CommandExitCode returns the chosen exit code.
func (e exitError) CommandExitCode() int { return e.code }
