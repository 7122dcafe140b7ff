package crashes

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
	"github.com/secgossip/secgossip/rpcauth"
)

// shortLife is the lifetime of an event that the test lets expire. All other events have the default lifetime.
const shortLife = 2 * time.Second

// request is an event or a value that the test sends.
type request struct {
	task
	number int    // position among the requests for the job, from 1
	id     string // empty if the agent did not confirm the request
	guest  string // client that the test evicts; empty for the operator

	isValue      bool
	isInvalid    bool // the action must refuse the payload
	canCoalesce  bool
	hasShortLife bool

	hosts map[string]*hostRecord
}

// hostRecord holds the facts about a request on one host.
type hostRecord struct {
	ledgerOffset int     // length of the ledger before the request was sent
	isRuledOut   bool    // a command has reported that the job will not start
	isDone       bool    // a command has reported that the job has succeeded
	isAtRisk     bool    // the test has killed the agent while it may have been running the job
	precedesStop bool    // a stop of the whole job followed, which also covers an event that is still on its way
	stopResult   string  // the result that `handlers stop` has reported
	outcome      outcome // latest row of `handlers outcome`
}

func (r *request) String() string { return fmt.Sprintf("%s %q (%s)", r.job, r.argument, r.id) }

// newRequest records a request with an unused argument. Unless its order does not matter, the caller must
// send it before the next request.
func (tr *trial) newRequest(j job) *request {
	tr.requestCounts[j]++
	number := tr.requestCounts[j]
	r := &request{task: task{j, j.formatArgument(number)}, number: number, hosts: make(map[string]*hostRecord)}
	for _, n := range tr.nodes {
		r.hosts[n.Name] = &hostRecord{ledgerOffset: len(tr.readLedger(n.Name))}
	}
	tr.requests = append(tr.requests, r)
	return r
}

// hasReplacingSuccessor reports whether the test has sent a later version or coalescing event for the job of r.
func (tr *trial) hasReplacingSuccessor(r *request) bool {
	return !r.job.hasSeparateArguments() && slices.ContainsFunc(tr.requests, func(later *request) bool {
		return later.job == r.job && later.number > r.number && !later.isInvalid &&
			(later.canCoalesce || r.job.takesVersion())
	})
}

// reply holds the result of `event` or `set`.
type reply struct {
	EventID string `json:"event_id"`
	ValueID string `json:"id"`
	Hosts   []struct{ Node, State string }
	Output  map[string]struct{ Stdout string } // by host

	exitCode int
	stderr   string
}

// send fires the event or sets the value of r through an agent. It waits only if it has flags.
func (tr *trial) send(at *lab.Node, r *request, flags ...string) (result reply) {
	command, life := []string{"event"}, rpcauth.DefaultEventLife
	switch {
	case r.isValue:
		command = []string{"set"}
	case r.canCoalesce:
		command = append(command, "--coalesce")
	case r.hasShortLife:
		life = shortLife
		command = append(command, fmt.Sprint("--ttl=", life))
	}
	if len(flags) == 0 {
		flags = []string{"--no-wait"}
	}
	command = slices.Concat(command, flags, []string{string(r.job)}, strings.Fields(r.argument))
	begin := time.Now()
	result.exitCode, result.stderr = tr.call(&result, cmp.Or(r.guest, tr.keeper().Name), at, command...)
	r.id = cmp.Or(result.EventID, result.ValueID)
	tr.logStep("%s at %s: %s %v", strings.Join(command, " "), at.Name, r.id, result.Hosts)

	// On a busy machine, an event can expire before it reaches the agent. Its times are rounded to seconds.
	if r.id == "" && time.Since(begin) < life-time.Second {
		tr.Fatalf("%v got exit code %d, want an ID: %s", r, result.exitCode, result.stderr)
	}
	return result
}

// call runs a command as the client in a home. It decodes any JSON output, also after a failure.
func (c *cluster) call(into any, home string, at *lab.Node, args ...string) (exitCode int, stderr string) {
	var messages strings.Builder
	out, err := c.Lab.Run(c.Context(), lab.Command{
		Args: append([]string{"--home", c.PathOf(home), "--rpc-addr", at.RPC, "--json"}, args...), Stderr: &messages,
	})
	if out != "" {
		c.must(json.Unmarshal([]byte(out), into))
	}
	if failure, ok := errors.AsType[*lab.CommandError](err); ok {
		return failure.Code, messages.String()
	}
	c.must(err)
	return 0, messages.String()
}
