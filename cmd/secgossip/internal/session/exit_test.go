package session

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

	"github.com/secgossip/secgossip/client"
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
		err  error // error before ExplainCallError
		want int
	}{
		{"anything", errors.New("anything"), ExitFailed},
		{"wrong flag", fmt.Errorf("%w: x", ErrUsage), ExitUsage},
		{"not started", fmt.Errorf("%w: x", agent.ErrSetup), ExitUsage},
		{"no home", &problem.Problem{Err: homedir.ErrMissing}, ExitUsage},
		{"agent that stays busy", problem.New(errors.New("x"), "y"), ExitFailed},
		{"a home in the way", &problem.Problem{Err: homedir.ErrExists}, ExitFailed},
		{"interrupted", homedir.ErrInterrupted, ExitFailed},
		{"unsafe file", fmt.Errorf("x: %w", keyring.ErrPermissions), ExitUsage},
		{"wrong passphrase", fmt.Errorf("x: %w", keyring.ErrWrongKey), ExitUsage},
		{"weak passphrase", fmt.Errorf("x: %w", keyring.ErrPassphrase), ExitUsage},
		{"damaged file", fmt.Errorf("x: %w", keyring.ErrDamaged), ExitUsage},
		{"newer file", fmt.Errorf("x: %w", keyring.ErrNewer), ExitUsage},
		{"expired certificate", fmt.Errorf("x: %w", pki.ErrExpired), ExitUsage},
		{"foreign certificate", fmt.Errorf("x: %w", pki.ErrForeign), ExitUsage},
		{"token that does not read", fmt.Errorf("x: %w", rpcauth.ErrMalformed), ExitUsage},
		{"disk", &fs.PathError{Op: "open", Path: "x", Err: syscall.EIO}, ExitFailed},
		{"some nodes silent", fmt.Errorf("%w: web-1", ErrNotReached), ExitSilent},

		{"no certificate or token", remoteError(connect.CodeUnauthenticated, "unauthenticated"), ExitForbidden},
		{"no grant", remoteError(connect.CodePermissionDenied, "needs"), ExitForbidden},
		{"what the agent finds wrong", remoteError(connect.CodeInvalidArgument, "x"), ExitUsage},
		{"not a keeper", remoteError(connect.CodeFailedPrecondition, "x"), ExitFailed},
		{"busy", remoteError(connect.CodeResourceExhausted, "x"), ExitFailed},
		{"bug of the agent", remoteError(connect.CodeInternal, "internal error"), ExitFailed},
		{"agent that stops", remoteError(connect.CodeUnavailable, "x"), ExitUnreachable},

		{"nobody there", transportError(connect.CodeUnavailable, dial), ExitUnreachable},
		{"somebody else", transportError(connect.CodeUnavailable, fmt.Errorf("certificate is %w", pki.ErrForeign)), ExitUnreachable},
		{"agent whose time is over", transportError(connect.CodeUnavailable, fmt.Errorf("certificate %w", pki.ErrExpired)), ExitUnreachable},
		{"cut off", transportError(connect.CodeUnknown, &url.Error{Op: "Post", Err: syscall.ECONNRESET}), ExitUnreachable},
		{"stream cut off", transportError(connect.CodeCanceled, &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}), ExitUnreachable},
		{"answer cut off", transportError(connect.CodeInternal, fmt.Errorf("protocol error: incomplete envelope: %w", io.ErrUnexpectedEOF)), ExitUnreachable},
		{"too slow", transportError(connect.CodeDeadlineExceeded, context.DeadlineExceeded), ExitUnreachable},
		{"certificate refused", transportError(connect.CodeUnavailable, errors.New("remote error: tls: bad certificate")), ExitForbidden},
	}
	s := Session{Addr: "127.0.0.1:1", Client: &client.Client{Timeout: time.Second}, Operator: new(homedir.Client)}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			err := s.ExplainCallError(test.err)
			if got := ExitCode(err); got != test.want {
				t.Errorf("%v: got exit code %d, want %d", err, got, test.want)
			}
			if (test.want == ExitUnreachable || test.want == ExitForbidden) && !isRemote(err) && !strings.Contains(err.Error(), s.Addr) {
				t.Errorf("%v: it does not name the agent's address", err)
			}
			if test.want == ExitForbidden && HintOf(err).String() == "" {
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
	s := Session{Addr: "127.0.0.1:1", Client: &client.Client{Timeout: time.Second}, Operator: new(homedir.Client)}
	err := s.ExplainCallError(connect.NewError(connect.CodeUnavailable, "x").WithCause(fmt.Errorf("certificate %w", pki.ErrExpired)))
	if got := HintOf(err).String(); !strings.Contains(got, "which anyone can copy") {
		t.Errorf("got the hint %q, want a note that the certificate is unproven", got)
	}
	if got := HintOf(err).String(); !strings.HasPrefix(got, "check the date on this machine") {
		t.Errorf("got the hint %q, want it to begin with the date", got)
	}
	if !strings.Contains(err.Error(), "the cluster does not accept that host") || !strings.Contains(HintOf(err).String(), "why no keeper has renewed its certificate") {
		t.Errorf("got %q, and then %q", err, HintOf(err).String())
	}
}

// A transparent gateway needs no proxy setting. It ends the handshake, or presents its own certificate.
func TestHintNamesAGatewayThatInspectsTLS(t *testing.T) {
	s := Session{Addr: "127.0.0.1:1", Client: &client.Client{Timeout: time.Second}, Operator: new(homedir.Client)}
	for _, cause := range []error{rpc.ErrNoHandshake, pki.ErrForeign} {
		err := s.ExplainCallError(transportError(connect.CodeUnavailable, cause))
		if got := HintOf(err).String(); !strings.Contains(got, "inspect TLS") {
			t.Errorf("%v: got the hint %q, want a gateway that inspects TLS", cause, got)
		}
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
const commandsPage = "../../../../docs/reference/commands.md"

func TestTheDocumentsHaveTheExitCodes(t *testing.T) {
	text, err := os.ReadFile(commandsPage)
	if errors.Is(err, fs.ErrNotExist) {
		t.Skip("docs/reference/commands.md is not there")
	}
	if err != nil {
		t.Fatal(err)
	}
	// Check only a keyword for each code, so that the page can choose its wording.
	want := map[int]string{
		ExitDone: "done", ExitFailed: "failed", ExitUsage: "usage or settings",
		ExitUnreachable: "agent", ExitForbidden: "not permitted", ExitSilent: "did not answer",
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

func TestHintIgnoresTheGrantThatTheAgentNames(t *testing.T) {
	for want, grants := range map[string][]rpcauth.Grant{
		"--again --grant GRANT`":                          nil,
		"--again --grant event:deploy`":                   {"event:deploy"},
		"--again --grant members:read --grant keys:read`": {"members:read", "keys:read"},
	} {
		s := Session{Operator: new(homedir.Client), NeededGrants: grants}
		err := s.ExplainCallError(remoteError(connect.CodePermissionDenied, `client "ci" needs the grant "admin"`))
		if got := HintOf(err).String(); !strings.Contains(got, want) {
			t.Errorf("got the hint %q, want %q", got, want)
		}
	}
}
