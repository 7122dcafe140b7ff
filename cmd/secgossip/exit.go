package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect/v2"

	"github.com/secgossip/secgossip/internal/agent"
	"github.com/secgossip/secgossip/internal/enroll"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// The exit codes. docs/commands.md lists them; a test compares.
const (
	exitDone        = 0
	exitFailed      = 1
	exitUsage       = 2 // usage or settings
	exitUnreachable = 3 // the agent does not answer
	exitForbidden   = 4
	exitSilent      = 5 // done, but some nodes stayed silent
)

var (
	// errUsage says that the command line was wrong.
	errUsage = errors.New("usage")
	// errUnreachable says that no agent of this cluster answered.
	errUnreachable = errors.New("agent unreachable")
	// errStopped says that the agent ended in the middle of its answer.
	errStopped = errors.New("agent stopped")
	// errForbidden says that the agent turned our certificate away.
	errForbidden = errors.New("not permitted")
	// errNotReached says that some nodes did not answer.
	errNotReached = errors.New("some nodes were not reached")
	// errUnanswered says that some nodes have a query and did not answer it.
	errUnanswered = errors.New("some nodes did not answer")
	// errIssuerAccepted says that a keeper was evicted, and not for the members that are named.
	errIssuerAccepted = errors.New("some members go on to accept what its issuing CA signs")
	// errMembersTooOld is returned if the named members ignore a trust list.
	errMembersTooOld = errors.New("some hosts are too old for trust lists, and may still accept the attacker")
)

// silentNodesError is errSilent about the nodes that are missing, with what to do about them;
// nil if none is.
func silentNodesError(missing []string, next string) error {
	if len(missing) == 0 {
		return nil
	}
	return &home.Problem{Err: fmt.Errorf("%w: %s", errNotReached, strings.Join(missing, ", ")), Next: next}
}

// settingsErrors say that something in the home, or in what was asked, must be
// put right first. None of them comes from an agent: see session.explain.
var settingsErrors = []error{
	errUsage, agent.ErrSetup, home.ErrMissing,
	keyring.ErrPermissions, keyring.ErrWrongKey, keyring.ErrDamaged, keyring.ErrForeign, keyring.ErrNewer,
	keyring.ErrTooLarge, keyring.ErrPassphrase, keyring.ErrLockedMemory,
	pki.ErrExpired, pki.ErrNotYetValid, pki.ErrForeign, pki.ErrProfile, pki.ErrMismatch, pki.ErrUnknownSigner,
	pki.ErrRevoked, pki.ErrNotListed, home.ErrTheft,
	rpcauth.ErrMalformed, enroll.ErrInvitation, enroll.ErrClock,
}

// exitCode decides what a command's error means to the shell.
func exitCode(err error) int {
	switch {
	case errors.Is(err, errNotReached), errors.Is(err, errUnanswered), errors.Is(err, errIssuerAccepted), errors.Is(err, errMembersTooOld):
		return exitSilent
	case errors.Is(err, errUnreachable), errors.Is(err, errStopped), errors.Is(err, enroll.ErrUnreachable):
		return exitUnreachable
	case errors.Is(err, errForbidden):
		return exitForbidden
	}
	if failed, ok := errors.AsType[*actionError](err); ok {
		return failed.code
	}
	var answer *connect.Error
	if errors.As(err, &answer) {
		switch answer.Code() {
		case connect.CodeUnauthenticated, connect.CodePermissionDenied:
			return exitForbidden
		case connect.CodeUnavailable, connect.CodeDeadlineExceeded:
			return exitUnreachable
		case connect.CodeInvalidArgument:
			return exitUsage
		}
		return exitFailed
	}
	for _, settings := range settingsErrors {
		if errors.Is(err, settings) {
			return exitUsage
		}
	}
	return exitFailed
}

// errorText is an error as a person reads it: what an agent answered stands alone,
// without the name of its code.
func errorText(err error) string {
	var answer *connect.Error
	if errors.As(err, &answer) && answer.IsRemote() && answer.Message() != "" {
		return answer.Message()
	}
	return err.Error()
}

// hintsOf returns the next steps of all errors that are joined in one, each once, as package shell reads them.
func hintsOf(err error) (hints []string) {
	switch e := err.(type) {
	case interface{ Hint() string }:
		if hint := shell.StepOf(err); hint != "" {
			return []string{hint}
		}
	case interface{ Unwrap() error }:
		return hintsOf(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, one := range e.Unwrap() {
			for _, hint := range hintsOf(one) {
				if !slices.Contains(hints, hint) {
					hints = append(hints, hint)
				}
			}
		}
	}
	return hints
}

// hintOf is the next step that goes with an error, or the next steps of several errors.
func hintOf(err error) string {
	if hints := hintsOf(err); len(hints) > 0 {
		return strings.Join(hints, "\n")
	}
	var rpcError *connect.Error
	if errors.As(err, &rpcError) && rpcError.Code() == connect.CodePermissionDenied {
		return "make a client that may: `keeper: secgossip invite --client NAME --grant GRANT` on a keeper, then `secgossip --home DIR enroll` here"
	}
	if exitCode(err) == exitForbidden {
		return "client/ in your home says who you are; `keeper: secgossip invite --client NAME --grant GRANT` on a keeper, then `secgossip --home DIR enroll` here, make another"
	}
	return ""
}
