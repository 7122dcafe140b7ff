package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/secgossip/secgossip/internal/agent"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// remoteError returns an error that the agent sent. transportError returns an error of the connection.
func remoteError(code connect.Code, message string) error {
	return connect.NewError(code, message).WithRemote()
}

func transportError(code connect.Code, cause error) error {
	return connect.NewError(code, cause.Error()).WithCause(cause)
}

func TestEachErrorHasItsExitCode(t *testing.T) {
	dial := &url.Error{Op: "Post", URL: "https://127.0.0.1:1", Err: &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}}
	tests := []struct {
		name string
		err  error // error before explainCallError
		want int
	}{
		{"anything", errors.New("anything"), exitFailed},
		{"wrong flag", fmt.Errorf("%w: x", errUsage), exitUsage},
		{"not started", fmt.Errorf("%w: x", agent.ErrSetup), exitUsage},
		{"no home", &problem.Problem{Err: homedir.ErrMissing}, exitUsage},
		{"agent that stays busy", problem.New(errors.New("x"), "y"), exitFailed},
		{"a home in the way", &problem.Problem{Err: homedir.ErrExists}, exitFailed},
		{"interrupted", homedir.ErrInterrupted, exitFailed},
		{"unsafe file", fmt.Errorf("x: %w", keyring.ErrPermissions), exitUsage},
		{"wrong passphrase", fmt.Errorf("x: %w", keyring.ErrWrongKey), exitUsage},
		{"weak passphrase", fmt.Errorf("x: %w", keyring.ErrPassphrase), exitUsage},
		{"damaged file", fmt.Errorf("x: %w", keyring.ErrDamaged), exitUsage},
		{"newer file", fmt.Errorf("x: %w", keyring.ErrNewer), exitUsage},
		{"expired certificate", fmt.Errorf("x: %w", pki.ErrExpired), exitUsage},
		{"foreign certificate", fmt.Errorf("x: %w", pki.ErrForeign), exitUsage},
		{"token that does not read", fmt.Errorf("x: %w", rpcauth.ErrMalformed), exitUsage},
		{"disk", &fs.PathError{Op: "open", Path: "x", Err: syscall.EIO}, exitFailed},
		{"some nodes silent", fmt.Errorf("%w: web-1", errNotReached), exitSilent},

		{"no certificate or token", remoteError(connect.CodeUnauthenticated, "unauthenticated"), exitForbidden},
		{"no grant", remoteError(connect.CodePermissionDenied, "needs"), exitForbidden},
		{"what the agent finds wrong", remoteError(connect.CodeInvalidArgument, "x"), exitUsage},
		{"not a keeper", remoteError(connect.CodeFailedPrecondition, "x"), exitFailed},
		{"busy", remoteError(connect.CodeResourceExhausted, "x"), exitFailed},
		{"bug of the agent", remoteError(connect.CodeInternal, "internal error"), exitFailed},
		{"agent that stops", remoteError(connect.CodeUnavailable, "x"), exitUnreachable},

		{"nobody there", transportError(connect.CodeUnavailable, dial), exitUnreachable},
		{"somebody else", transportError(connect.CodeUnavailable, fmt.Errorf("certificate is %w", pki.ErrForeign)), exitUnreachable},
		{"agent whose time is over", transportError(connect.CodeUnavailable, fmt.Errorf("certificate %w", pki.ErrExpired)), exitUnreachable},
		{"cut off", transportError(connect.CodeUnknown, &url.Error{Op: "Post", Err: syscall.ECONNRESET}), exitUnreachable},
		{"stream cut off", transportError(connect.CodeCanceled, &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}), exitUnreachable},
		{"answer cut off", transportError(connect.CodeInternal, fmt.Errorf("protocol error: incomplete envelope: %w", io.ErrUnexpectedEOF)), exitUnreachable},
		{"too slow", transportError(connect.CodeDeadlineExceeded, context.DeadlineExceeded), exitUnreachable},
		{"certificate refused", transportError(connect.CodeUnavailable, errors.New("remote error: tls: bad certificate")), exitForbidden},
	}
	s := session{addr: "127.0.0.1:1", timeout: time.Second, operator: new(homedir.Client)}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			err := s.explainCallError(test.err)
			if got := exitCode(err); got != test.want {
				t.Errorf("%v: got exit code %d, want %d", err, got, test.want)
			}
			if (test.want == exitUnreachable || test.want == exitForbidden) && !isRemote(err) && !strings.Contains(err.Error(), s.addr) {
				t.Errorf("%v: it does not name the agent's address", err)
			}
			if test.want == exitForbidden && hintOf(err).String() == "" {
				t.Errorf("%v: no hint", err)
			}
			if strings.Contains(rpc.ErrorText(err), "https://") {
				t.Errorf("%s: nobody has typed that address", rpc.ErrorText(err))
			}
		})
	}
}

// The error must not claim that an agent with an expired certificate belongs to another cluster.
func TestAgentWithAnExpiredCertificateIsNamed(t *testing.T) {
	s := session{addr: "127.0.0.1:1", timeout: time.Second, operator: new(homedir.Client)}
	err := s.explainCallError(connect.NewError(connect.CodeUnavailable, "x").WithCause(fmt.Errorf("certificate %w", pki.ErrExpired)))
	if !strings.Contains(err.Error(), "the cluster does not accept its node") || !strings.Contains(hintOf(err).String(), "a keeper renews its certificate") {
		t.Errorf("got %q, and then %q", err, hintOf(err).String())
	}
}

func isRemote(err error) bool {
	var answer *connect.Error
	return errors.As(err, &answer) && answer.IsRemote()
}

func TestAgentErrorsArePrintedWithoutTheirCode(t *testing.T) {
	if got := rpc.ErrorText(fmt.Errorf("calling: %w", remoteError(connect.CodePermissionDenied, "needs a grant"))); got != "calling: needs a grant" {
		t.Errorf("got %q, want the agent's words", got)
	}
	if got := rpc.ErrorText(remoteError(connect.CodeInternal, "")); got == "" {
		t.Error("got nothing")
	}
}

// commandsPage is the documentation page that lists the exit codes.
const commandsPage = "../../docs/commands.md"

func TestTheDocumentsHaveTheExitCodes(t *testing.T) {
	text, err := os.ReadFile(commandsPage)
	if errors.Is(err, fs.ErrNotExist) {
		t.Skip("docs/commands.md is not there")
	}
	if err != nil {
		t.Fatal(err)
	}
	// Check only a keyword for each code, so that the page can choose its wording.
	want := map[int]string{
		exitDone: "done", exitFailed: "failed", exitUsage: "usage or settings",
		exitUnreachable: "agent", exitForbidden: "not permitted", exitSilent: "did not answer",
	}
	_, section, _ := strings.Cut(string(text), "\n## Exit codes\n")
	section, _, _ = strings.Cut(section, "\n## ")
	rows := regexp.MustCompile(`(?m)^\| (\d) \| (.*) \|$`).FindAllStringSubmatch(section, -1)
	if len(rows) != len(want) {
		t.Errorf("got %d rows, want %d", len(rows), len(want))
	}
	for _, row := range rows {
		code, _ := strconv.Atoi(row[1])
		if meaning, ok := want[code]; !ok || !strings.Contains(row[2], meaning) {
			t.Errorf("exit code %d is %q, want %q", code, row[2], meaning)
		}
	}
}
