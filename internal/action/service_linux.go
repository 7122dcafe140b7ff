package action

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// An agent that systemd has started has the limits of its unit, and so has every process that it
// starts. In the unit as it is shipped, an action could install no package and change no firewall, and
// it would end with the agent that it restarts. So systemd runs the action as a service of its own,
// which has all rights of root on this host and outlasts the agent.
//
// What systemd starts is this program. It reads the order from a file in memory and writes the report
// to a pipe. It opens both by their names in the agent's folder of /proc, so nothing of them is on disk
// or in the arguments of a process. Once the agent has closed them, no action can begin.

// serviceArgument is the first argument of this program when it is to run an action. A program of
// another release may be in its place by then, so it keeps its meaning, and so do order and report.
const serviceArgument = "secgossip-run-action"

// order is what the agent wants to be run.
type order struct {
	Line  string
	Limit time.Duration
}

// report is what became of it.
type report struct {
	Outcome Outcome
	Output  []byte // its end
}

const (
	maxReport = maxOutcome + 2*maxOutput // JSON writes three bytes as four characters
	orderName = "secgossip-action"

	// stopGraceTime is how long an agent that is stopping waits for an action. If the action restarts the
	// agent, each would wait for the other.
	stopGraceTime = 10 * time.Second
	// reportTimeout is how much later than its limit an action may be reported. systemd may be busy.
	reportTimeout = 30 * time.Second
)

// hasManager reports whether this process is a service of systemd and may have it start others.
func hasManager() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil && os.Geteuid() == 0 && os.Getppid() == 1 && os.Getenv("INVOCATION_ID") != ""
}

// errNotStarted says that systemd has not run an action, and will not.
var errNotStarted = errors.New("systemd has not run it")

// runAsService has systemd run an action, and waits for its report. It returns earlier when ctx ends, or
// leaveTime after stopping was closed: the action then goes on.
func (a Action) runAsService(ctx context.Context, limit time.Duration, stopping <-chan struct{}) (report, error) {
	program, err := os.Executable()
	if err != nil {
		return report{}, fmt.Errorf("%w: %w", errNotStarted, err)
	}
	orders, err := writeOrder(order{a.Line, limit})
	if err != nil {
		return report{}, fmt.Errorf("%w: %w", errNotStarted, err)
	}
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		unix.Close(orders)
		return report{}, fmt.Errorf("%w: %w", errNotStarted, err)
	}
	reports := os.NewFile(uintptr(pipe[0]), "report of an action")
	defer reports.Close()

	ctx, leave := context.WithTimeout(ctx, limit+reportTimeout)
	defer leave()
	go func() {
		select {
		case <-ctx.Done():
			return
		case <-stopping:
		}
		over := time.NewTimer(stopGraceTime)
		defer over.Stop()
		select {
		case <-ctx.Done():
		case <-over.C:
			leave()
		}
	}()
	defer context.AfterFunc(ctx, func() { _ = reports.SetReadDeadline(time.Now()) })()
	start := exec.CommandContext(ctx, "systemd-run", "--quiet", "--collect", "--no-ask-password", "--service-type=oneshot",
		"--description=action "+a.Name+" of secgossip", "--property=KillMode=process", "--property=TimeoutStartSec=infinity", "--",
		strings.ReplaceAll(program, "$", "$$"), serviceArgument, strconv.Itoa(os.Getpid()), strconv.Itoa(orders), strconv.Itoa(pipe[1]))
	start.WaitDelay = outputTime
	said, startErr := start.CombinedOutput() // it may lose sight of the action: the report counts
	unix.Close(orders)
	unix.Close(pipe[1])
	text, err := io.ReadAll(io.LimitReader(reports, maxReport)) // until the action has ended
	var r report
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return report{}, errors.New("systemd does not report its end")
	case ctx.Err() != nil && (err != nil || len(text) == 0):
		return report{Outcome: NotCompleted("the agent is stopping, and does not wait for its end")}, nil
	case err != nil:
		return report{}, fmt.Errorf("waiting for the report of systemd: %w", err)
	case len(text) == 0:
		return report{}, fmt.Errorf("%w: %s (%v)", errNotStarted, strings.TrimSpace(string(said)), startErr)
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return report{}, fmt.Errorf("the report of systemd: %w", err)
	}
	return r, nil
}

// writeOrder returns a file in memory with an order.
func writeOrder(o order) (fd int, err error) {
	text, err := json.Marshal(o)
	if err != nil {
		return -1, err
	}
	fd, err = unix.MemfdCreate(orderName, unix.MFD_CLOEXEC)
	if err != nil {
		return -1, err
	}
	if _, err := unix.Write(fd, text); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// Main runs an action if systemd has started this process for one, and does not return then.
func Main() {
	if len(os.Args) != 5 || os.Args[1] != serviceArgument {
		return
	}
	if err := runService(os.Args[2], os.Args[3], os.Args[4]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// runService runs the action that a process has ordered by one descriptor, and reports it by another.
func runService(agent, orders, reports string) error {
	in := func(fd string) string { return "/proc/" + agent + "/fd/" + fd }
	to, err := os.OpenFile(in(reports), os.O_WRONLY, 0) // first: while it is open, the agent waits
	if err != nil {
		return err
	}
	defer to.Close()
	from, err := os.Open(in(orders))
	if err != nil {
		return err
	}
	defer from.Close()
	o, err := readOrder(from)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), o.Limit)
	defer cancel()
	var r report
	r.Outcome, r.Output = Action{Line: o.Line}.runHere(ctx)
	text, err := json.Marshal(r)
	if err == nil {
		_, err = to.Write(text)
	}
	if errors.Is(err, syscall.EPIPE) {
		return nil // the agent has gone: its log has said so
	}
	return err
}

// readOrder reads an order of this user alone: if the agent is gone, another process may have its number.
func readOrder(from *os.File) (o order, err error) {
	info, err := from.Stat()
	if err != nil {
		return o, err
	}
	name, err := os.Readlink(descriptorPath("self", int(from.Fd())))
	if err != nil {
		return o, err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) != os.Geteuid() || name != "/memfd:"+orderName+" (deleted)" {
		return o, fmt.Errorf("%q is no order of an agent", name)
	}
	return o, json.NewDecoder(from).Decode(&o)
}
