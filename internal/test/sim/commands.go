//go:build linux

package sim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/test/sim/kernel"
)

// home is the home on each machine.
const home = "/etc/secgossip"

// Exit codes of commands.
const (
	exitFailed  = 1
	exitRefused = 4
	exitSilent  = 5
)

// result holds the output of a command.
type result struct {
	code           int
	stdout, stderr string
	begunAt        time.Time
}

func (r result) String() string {
	if r.code == kernel.Killed {
		return "interrupted"
	}
	text := fmt.Sprintf("exit code %d %.900s %.500s", r.code, compactText(r.stdout), compactText(r.stderr))
	return strings.TrimSpace(text)
}

// decodeJSON parses the output of a command with --json, and reports whether there was such output.
func (r result) decodeJSON(report any) bool {
	return r.code != kernel.Killed && json.Unmarshal([]byte(r.stdout), report) == nil
}

// runFor runs a command line on the machine. It kills the command after limit.
func (m machine) runFor(limit time.Duration, stdin string, args ...string) result {
	var stdout, stderr bytes.Buffer
	begun := time.Now()
	m.world.commandCount++
	p := m.Start(func() int {
		return m.world.command(append([]string{"--home", home}, args...), strings.NewReader(stdin), &stdout, &stderr)
	})
	timer := time.AfterFunc(limit, p.Kill)
	<-p.Done
	timer.Stop()
	r := result{p.Code, stdout.String(), stderr.String(), begun}
	m.world.detailf("     %s$ %.200s -> %d %s %s",
		m.name, strings.Join(args, " "), r.code, compactText(r.stdout), compactText(r.stderr))
	if r.code == 0 && slices.Contains(args, "--json") && !json.Valid(stdout.Bytes()) {
		m.world.failf("output is JSON", "%q printed %q", args, r.stdout)
	}
	return r
}

// hangTime is longer than all timeouts of commands.
const hangTime = 10 * time.Minute

// runCommand runs a command line on the machine.
func (m machine) runCommand(stdin string, args ...string) result {
	r := m.runFor(hangTime, stdin, args...)
	if time.Since(r.begunAt) >= hangTime && !m.world.hadTrouble(weeksPass, r.begunAt) {
		m.world.failf("commands end", "%q still runs on %s after %v", args, m.name, hangTime)
	}
	return r
}

// mustRun runs a command that must succeed, and returns its output.
func (m machine) mustRun(stdin string, args ...string) string {
	r := m.runCommand(stdin, args...)
	if r.code != 0 {
		m.world.abortf("commands work without faults", "%q on %s ended with %v", args, m.name, r)
	}
	return r.stdout
}

// client is a machine with the identity of a client.
type client struct {
	machine
	eviction *eviction // nil until its eviction begins
}

func addressTo(at *host, args []string) []string {
	if at == anyAgent {
		return append([]string{"--json"}, args...)
	}
	return append([]string{"--json", "--rpc-addr", fmt.Sprintf("%s@%s:%d", at.name, at.Addr, kernel.RPCPort)}, args...)
}

// askAgent runs a command of the administrator against an agent. Only the details of the timeline show the command.
func (w *world) askAgent(at *host, args ...string) result {
	return w.admin.runCommand("", addressTo(at, args)...)
}

// callAgent runs a command of a client against an agent, and adds it to the timeline. The user may interrupt the
// command.
func (s *step) callAgent(c *client, at *host, args ...string) (r result) {
	s.sayf("%s at %s: %.110s", c.name, at.name, strings.Join(args, " "))
	if s.traits.hasInterrupts && s.number > 0 && s.oneIn(6) {
		r = c.runFor(s.upTo(pick(s, 50*time.Millisecond, 3*time.Second)), "", addressTo(at, args)...)
	} else {
		r = c.runCommand("", addressTo(at, args)...)
	}
	s.sayf("  -> %.170v", r)
	mustWork := !slices.Contains([]string{"get", "keys", "ban"}, args[0]) && c.eviction == nil && s.isCalm()
	if mustWork && r.code != 0 && r.code != kernel.Killed && r.stdout == "" {
		s.failf("commands work without faults", "%q at %s ended with %v", args, at.name, r)
	}
	agents := []*host{at}
	if at == anyAgent {
		agents = s.members
	}
	mayRefuse := func(h *host) bool { return !h.mustAccept(c, r.begunAt) }
	if r.code == exitRefused && !slices.ContainsFunc(agents, mayRefuse) {
		s.failf("honest clients stay accepted", "%q of %s at %s ended with %v", args, c.name, at.name, r)
	}
	return r
}

// mustAccept reports whether an agent must have accepted a client since a time. A new agent refuses a token until a
// member has sent it the certificate of the token's issuer. The issuer changes while weeks pass.
func (h *host) mustAccept(c *client, since time.Time) bool {
	w := h.world
	hasIssuer := h.mustKnow(w.members[0], since) && !w.hadTrouble(wrongClock|weeksPass, w.recoveredAt)
	return c.eviction == nil && h.isMember() && hasIssuer
}

// pickClient returns a client that may fire events and set values.
func (s *step) pickClient() *client {
	if s.oneIn(2) && s.ci != nil {
		return s.ci
	}
	return s.admin
}

// isCalm reports whether nothing has disturbed the cluster between its latest recovery and now.
func (w *world) isCalm() bool {
	return !w.hadTrouble(anyTrouble, w.recoveredAt) && !w.hasOpenEviction()
}

// checkExitCode checks that the exit code of a command fits its output.
func (w *world) checkExitCode(command string, r result, want int) {
	if r.code != want {
		w.failf("exit code of "+command, "got %v, want exit code %d", r, want)
	}
}

// silentIf returns the exit code of a command for which this number of hosts did not answer.
func silentIf(missing int) int {
	if missing > 0 {
		return exitSilent
	}
	return 0
}
