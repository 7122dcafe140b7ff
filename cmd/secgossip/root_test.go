package main

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
)

// fullDisk is a writer that always fails with ENOSPC.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestAResultThatCannotBeWrittenIsAFailure(t *testing.T) {
	for _, line := range []string{"version", "--version", "version --json", "--help", "event --help", "help event", "completion bash"} {
		var stderr bytes.Buffer
		code := run(strings.Fields(line), strings.NewReader(""), fullDisk{}, &stderr)
		if code != session.ExitFailed || !strings.Contains(stderr.String(), "the result could not be written: no space left on device") {
			t.Errorf("%s: exit code %d, %q", line, code, &stderr)
		}
	}
	// All commands print through PrintResult, so one command covers both formats.
	for _, json := range []bool{false, true} {
		out := &term.Output{Writer: fullDisk{}}
		e := &cli.Env{Stdout: out, JSON: json}
		_ = printVersion(e)
		if !errors.Is(out.Err, syscall.ENOSPC) {
			t.Errorf("JSON %v: got %v", json, out.Err)
		}
	}
}

func TestBothWaysToAskForTheVersionAgree(t *testing.T) {
	for _, flag := range []string{"", " --json"} {
		var command, option bytes.Buffer
		if run(strings.Fields("version"+flag), nil, &command, nil) != session.ExitDone || run(strings.Fields("--version"+flag), nil, &option, nil) != session.ExitDone ||
			command.Len() == 0 || command.String() != option.String() {
			t.Errorf("got %q and %q", &command, &option)
		}
	}
}

func TestSerfCommandLinesAreNormalized(t *testing.T) {
	for line, want := range map[string]string{
		"members -status=alive -tag role=web": "members --status=alive --tag=role=web",
		"-json members -detailed":             "--json members --detailed",
		"members --status alive --json":       "members --status=alive --json",
		"members -name -x -rpc-addr a:1":      "members --name=-x --rpc-addr=a:1",
		"members -role=db":                    "members --tag=role=db",
		"members -rpc-auth secret -detailed":  "members --detailed",
		"keys -list -rpc-addr=a:1":            "keys list --rpc-addr=a:1",
		"event -coalesce=false run -coalesce": "event --coalesce=false run -coalesce",
		"event -coalesce run -5":              "event --coalesce run -5",
		"event -- -run -5":                    "event -- -run -5",
		"rtt web-1 -json":                     "rtt web-1 -json",

		"agent -bind 127.0.0.1 -encrypt KEY -syslog -node=x -retry-join a": "agent --bind=127.0.0.1 --retry-join=a",

		"-v":               "--version",
		"members -help":    "members --help",
		"members -h":       "members -h",
		"members --bad x":  "members --bad x",
		"members -timeout": "members --timeout",
		"help -x":          "help -x",
		"":                 "",
	} {
		e := &cli.Env{Stderr: io.Discard}
		if got := strings.Join(normalizeFlags(e, newRootCmd(e), strings.Fields(line)), " "); got != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
}

func TestFlagsThatOnlySerfHasAreExplainedAllAtOnce(t *testing.T) {
	var stderr bytes.Buffer
	t.Setenv("SECGOSSIP_HOME", t.TempDir())
	run(strings.Fields("agent -encrypt=KEY -node web-9 -snapshot=/x -syslog -retry-interval=soon"), nil, &stderr, &stderr)
	for _, want := range []string{"encrypt_key (-encrypt): not needed", "node_name (-node): the name is in the host's certificate", "snapshot_path", "enable_syslog", `retry-interval: "soon"`} {
		if !strings.Contains(stderr.String(), want) {
			t.Errorf("nothing about %q:\n%s", want, &stderr)
		}
	}
	stderr.Reset()
	if run(strings.Fields("rtt web-1 -timeout=1s"), nil, &stderr, &stderr) != session.ExitUsage || !strings.Contains(stderr.String(), "hint: write the flag with two dashes: --timeout") {
		t.Errorf("got %s", &stderr)
	}
}
