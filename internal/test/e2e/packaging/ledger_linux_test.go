package packaging

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// ledger holds the lines that testdata/record has sent to the laptop, such as "start handler PAYLOAD".
type ledger []string

// startLedger starts the laptop's service that stores each line before it confirms the line.
func (g guestFleet) startLedger() {
	g.laptop.Write("srv/ledger", "", 0o644)
	g.laptop.MustRun("systemd-run", "systemd-socket-activate", "--accept", "--inetd", "--listen", "10.9.0.4:7000",
		"sh", "-c", "head -n 1 >>/srv/ledger && echo stored")
}

func (g guestFleet) readLedger() ledger {
	lines, err := lab.ReadLines(g.laptop.Path("srv/ledger"))
	if err != nil {
		g.t.Error(err)
	}
	return lines
}

// listPayloads returns the payload of each start or each end of a job, in order.
func (l ledger) listPayloads(mark, job string) (payloads []string) {
	for _, line := range l {
		if payload, isMatch := strings.CutPrefix(line, mark+" "+job+" "); isMatch {
			payloads = append(payloads, payload)
		}
	}
	return payloads
}

func (l ledger) hasEnd(job, payload string) bool {
	return slices.Contains(l.listPayloads("end", job), payload)
}

// reply holds the JSON fields that the tests read from any command.
type reply struct {
	EventID string `json:"event_id"`
	Value   string
	Hosts   []hostResult

	gossipKey             // from `keys rotate`
	Epochs    []storedKey // from `keys list`

	Handlers             []handlerStatus   // from `handlers`
	Confinement, Sandbox map[string]string // from `info`
}

type handlerStatus struct {
	Number            int
	Program, Degraded string
}

type gossipKey struct {
	Epoch       int
	Fingerprint string
}

type storedKey struct {
	Number      int
	Fingerprint string
}

// hostResult is a host's row in the result of a wait, or of `handlers outcome`.
type hostResult struct {
	Node, State, Verdict  string
	Waiting, Runs, Missed int
}

// findGuest returns the row of the guest, or an empty row.
func (r reply) findGuest() hostResult {
	for _, host := range r.Hosts {
		if host.Node == "web-1" {
			return host
		}
	}
	return hostResult{}
}

// call runs a command on the laptop against the guest's agent. It decodes any output, also after a failure.
func (g guestFleet) call(command string) (result reply, err error) {
	ctx, cancel := context.WithTimeout(g.t.Context(), 2*lab.Patience)
	defer cancel()
	line := "exec secgossip --home ~/laptop --rpc-addr " + guestAddress + ":7373 --json --timeout 1m " + command
	args := append(g.laptop.EnterCommand(), "sh", "-c", line)
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).Output()
	if failure, isExit := errors.AsType[*exec.ExitError](err); isExit {
		err = errors.Join(err, errors.New(string(failure.Stderr)))
	}
	if len(out) > 0 {
		err = errors.Join(err, json.Unmarshal(out, &result))
	}
	return result, err
}

func (g guestFleet) mustCall(command string) reply {
	g.t.Helper()
	result, err := g.call(command)
	if err != nil {
		g.t.Fatalf("%s: %v", command, err)
	}
	return result
}

// await polls check, and fails the test if it keeps failing.
func (g guestFleet) await(check func() error) {
	g.t.Helper()
	err := lab.AwaitFor(g.t.Context(), 3*lab.Patience, func(context.Context) error { return check() })
	if err != nil {
		g.t.Fatalf("%v\n%s", err, g.runAsRoot("journalctl --unit secgossip --lines 60"))
	}
}

// awaitAgent waits until the agent can run all jobs. During a slow boot, it may have to check a job again.
func (g guestFleet) awaitAgent() {
	g.t.Helper()
	g.await(func() error {
		result, err := g.call("handlers")
		for _, handler := range result.Handlers {
			if handler.Degraded != "" {
				return fmt.Errorf("%s is degraded: %s", handler.Program, handler.Degraded)
			}
		}
		return err
	})
}
