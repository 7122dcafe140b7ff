package command

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/serf"
)

// twoMembers is a fake agent that implements only ListMembers.
type twoMembers struct {
	secgossipv1connect.AgentServiceClient
}

func (twoMembers) ListMembers(context.Context, *secgossipv1.ListMembersRequest) (*secgossipv1.ListMembersResponse, error) {
	return &secgossipv1.ListMembersResponse{Members: []*secgossipv1.Member{
		{Name: "web-1", Addr: "192.0.2.1", Port: 7946, Status: "alive", Tags: map[string]string{"zone": "b", "role": "web"}},
		{Name: "database", Addr: "2001:db8::1", Port: 7946, Status: "failed"},
	}}, nil
}

// run runs a Serf command line, and uses connect to reach the agent.
func run(line string, connect func(string) (serf.Agent, error)) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = Run(Host{Stdout: &out, Stderr: &errs, Connect: connect, Hint: func(error) string { return "start it" }}, strings.Fields(line))
	return code, out.String(), errs.String()
}

// Scripts read these texts on stdout. An invalid command line must not connect to the agent.
func TestInvalidCommandLinesGetSerfsErrors(t *testing.T) {
	for line, want := range map[string]string{
		"event":                         "An event name must be specified.\n\nUsage: serf event ",
		"query":                         "A query name must be specified.\n\nUsage: serf query ",
		"event a b c":                   "Too many command line arguments. Only a name and payload must be specified.\n\nUsage: ",
		"join":                          "At least one address to join must be specified.\n\nUsage: serf join ",
		"force-leave":                   "A node name must be specified to force leave.\n\nUsage: ",
		"force-leave a b":               "A node name must be specified to force leave.\n\nUsage: ",
		"tags":                          "Usage: serf tags ",
		"keys":                          "Usage: serf keys ",
		"keys -list -use a":             "Only one of -install, -use, -remove, or -list allowed\n",
		"keys -install a -remove b":     "Only one of -install, -use, -remove, or -list allowed\n",
		"keys -remove a":                "==> Removing key on all members...\n\nError removing key: ",
		"members -tag role":             "Error: Invalid tag: 'role'\n",
		"query -tag =web load":          "Error: Invalid tag: '=web'\n",
		"query -relay-factor 256 load":  "Relay factor must be between 0 and 255\n",
		"query -relay-factor -1 load":   "Relay factor must be between 0 and 255\n",
		"query -format yaml load":       "Invalid format: yaml\n",
		"query -timeout soon load":      "Usage: serf query ",
		"event -payload-is-no-flag a b": "Usage: serf event ",
	} {
		code, stdout, _ := run(line, func(string) (serf.Agent, error) {
			t.Errorf("serf %s: the agent is asked", line)
			return serf.Agent{}, errors.New("no agent")
		})
		if code != exitFailed || !strings.HasPrefix(stdout, want) {
			t.Errorf("serf %s: exit code %d and %q, want %d and %q", line, code, stdout, exitFailed, want)
		}
	}
}

func TestExitCodesAreSerfs(t *testing.T) {
	for line, want := range map[string]int{
		"": exitUnknownCommand, "nonsense": exitUnknownCommand, "--help": exitDone, "-v": exitDone, "--version": exitDone,
		"version": exitDone, "event -h": exitDone, "event -v": exitDone, "keygen": exitDone, "members": exitFailed,
	} {
		code, stdout, stderr := run(line, func(string) (serf.Agent, error) { return serf.Agent{}, errors.New("no agent") })
		if code != want {
			t.Errorf("serf %s: exit code %d, want %d", line, code, want)
		}
		switch key, _ := base64.StdEncoding.DecodeString(strings.TrimSpace(stdout)); {
		case line == "keygen" && len(key) != 32:
			t.Errorf("serf keygen: %q is no key of 32 bytes", stdout)
		case line == "members" && (stdout != "Error connecting to Serf agent: no agent\n" || stderr != "secgossip: hint: start it\n"):
			t.Errorf("serf members: got %q, and on stderr %q", stdout, stderr)
		}
	}
}

func TestMembersAreShownAsSerfShowsThem(t *testing.T) {
	for line, want := range map[string]string{
		"members": "web-1     192.0.2.1:7946      alive   role=web,zone=b\n" +
			"database  [2001:db8::1]:7946  failed\n",
		"members -detailed -status failed":       "database  [2001:db8::1]:7946  failed    Protocol Version: 5  Available Protocol Range: [2, 5]\n",
		"members -name web -tag zone=b":          "\n", // an expression must match the whole name
		"members -format json -name database":    "{\n  \"members\": [\n    {\n      \"name\": \"database\",\n      \"addr\": \"[2001:db8::1]:7946\",\n      \"port\": 7946,\n",
		"members -format=json -status left":      "{\n  \"members\": null\n}\n",
		"members -rpc-addr 127.0.0.1:1 -name .*": "web-1 ",
	} {
		var asked string
		code, stdout, stderr := run(line, func(addr string) (serf.Agent, error) {
			asked = addr
			return serf.New(&client.Client{AgentServiceClient: twoMembers{}}), nil
		})
		if code != exitDone || !strings.HasPrefix(stdout, want) || stderr != "" {
			t.Errorf("serf %s: exit code %d, %q and on stderr %q, want %q", line, code, stdout, stderr, want)
		}
		if strings.Contains(line, "-rpc-addr") != (asked == "127.0.0.1:1") {
			t.Errorf("serf %s: the agent at %q is asked", line, asked)
		}
	}
}
