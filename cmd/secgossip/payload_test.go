package main

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
)

// A payload either arrives unchanged, or the command fails with a usage error.
func TestPayloadThatLooksLikeAFlagIsKeptOrRefused(t *testing.T) {
	const refused = "refused"
	for line, want := range map[string]string{
		"run":                         "",
		"run v1":                      "v1",
		"run -":                       "-",
		"run -5":                      "-5",
		"run -hello":                  "-hello",
		"run --force":                 "--force",
		"run -- --wait":               "--wait",
		"run -- --":                   "--",
		"-- run --wait":               "--wait",
		"run --force --wait":          "--force +wait",
		"run v1 --wait":               "v1 +wait",
		"run v1 --json --ttl 1m":      "v1 +json +ttl",
		"run --wait v1":               "v1 +wait",
		"run --ttl 1m":                "+ttl",
		"run --ttl 1m v1 --json":      "v1 +json +ttl",
		"run --node web-1 -- -5":      "-5 +node",
		"--wait run":                  "+wait",
		"--ttl=1m --wait run --force": "--force +ttl +wait",
		"--json run -- -h":            "-h +json",
		"run --wait":                  refused,
		"run --":                      refused,
		"--wait 30s run":              refused,
		"--wait 30s":                  refused,
		"--coalesce false run":        refused,
		"--coalesce run --wait false": "false +wait",
		"run --wait=5s":               refused,
		"run --ttl=1m":                refused,
		"run --ttl":                   refused,
		"run --json":                  "+json",
		"run --help":                  "",
		"run -h":                      "",
		"run --wait --json":           refused,
		"run --json --wait":           "+json +wait",
		"run --home":                  refused,
		"run --node --json":           refused,
		"run --node --tag a=b":        refused,
		"run v1 v2":                   refused,
		"run -5 v2":                   refused,
		"run v1 --force":              refused,
		"run -- a b":                  refused,
		"run --ttl x v1":              refused,
		"":                            refused,
		"--force run":                 refused,
	} {
		var got string
		e := new(env)
		root := &cobra.Command{Use: "secgossip", SilenceUsage: true, SilenceErrors: true}
		e.addGlobalFlags(root)
		event := newEventCmd(e)
		root.AddCommand(event)
		acceptPayloadArgument(event, func(cmd *cobra.Command, name string, payload []string) error {
			words := slices.Clone(payload)
			for _, flag := range []string{"json", "node", "ttl", "wait"} {
				if cmd.Flags().Changed(flag) {
					words = append(words, "+"+flag)
				}
			}
			got = strings.Join(words, " ")
			if name != "run" {
				t.Errorf("%s: the name is %q", line, name)
			}
			return nil
		})
		root.SetOut(io.Discard)
		root.SetArgs(append([]string{"event"}, strings.Fields(line)...))
		if err := root.Execute(); err != nil {
			got = refused
			if session.ExitCode(err) != session.ExitUsage {
				t.Errorf("%s: exit code %d", line, session.ExitCode(err))
			}
			if strings.HasSuffix(line, "--wait") && !strings.Contains(session.HintOf(err).String(), "`secgossip event run -- --wait`") {
				t.Errorf("%s: the hint is %q", line, session.HintOf(err).String())
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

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
	// All commands print through printResult, so one command covers both formats.
	for _, json := range []bool{false, true} {
		out := &term.Output{Writer: fullDisk{}}
		e := &env{stdout: out, json: json}
		_ = e.printVersion()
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
		e := &env{stderr: io.Discard}
		if got := strings.Join(e.normalizeFlags(newRootCmd(e), strings.Fields(line)), " "); got != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
}

func TestFlagsThatOnlySerfHasAreExplainedAllAtOnce(t *testing.T) {
	var stderr bytes.Buffer
	t.Setenv("SECGOSSIP_HOME", t.TempDir())
	run(strings.Fields("agent -encrypt=KEY -node web-9 -snapshot=/x -syslog -retry-interval=soon"), nil, &stderr, &stderr)
	for _, want := range []string{"encrypt_key (-encrypt): not needed", "node_name (-node): the name is in the node's certificate", "snapshot_path", "enable_syslog", `retry-interval: "soon"`} {
		if !strings.Contains(stderr.String(), want) {
			t.Errorf("nothing about %q:\n%s", want, &stderr)
		}
	}
	stderr.Reset()
	if run(strings.Fields("rtt web-1 -timeout=1s"), nil, &stderr, &stderr) != session.ExitUsage || !strings.Contains(stderr.String(), "hint: flags have two dashes: --timeout") {
		t.Errorf("got %s", &stderr)
	}
}
