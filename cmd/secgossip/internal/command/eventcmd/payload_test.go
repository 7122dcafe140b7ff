package eventcmd

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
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
		e := new(cli.Env)
		root := &cobra.Command{Use: "secgossip", SilenceUsage: true, SilenceErrors: true}
		e.AddGlobalFlags(root)
		event := NewEventCmd(e)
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

func TestFlagAfterTheNameIsMovedInTheHint(t *testing.T) {
	for arg, want := range map[string]string{
		"--output": "put flags before the name, as in `event --output publish`",
		"--node":   "put flags before the name, as in `event --node=VALUE publish`",
		"--":       "put -- before a payload",
	} {
		_, err := payloadArgs(NewEventCmd(new(cli.Env)), "publish", []string{arg})
		if got := session.HintOf(err).String(); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", arg, got, want)
		}
	}
}
