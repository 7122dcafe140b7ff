package action

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// An agent under systemd passes the restrictions of its unit on to its children. With the shipped unit, an action could
// not install a package or change the firewall. It would also die when it restarts the agent. systemd therefore runs
// each action as a separate service, which has full root privileges and survives the agent.
//
// That service runs this program. It reads an order from a memory file and writes a report to a pipe. It
// opens both through the agent's /proc/PID/fd, so neither appears on disk or in process arguments. After the
// agent has closed them, the action can no longer start.

// serviceArgument is the first argument that makes this program run an action. An upgrade may replace the program while
// the agent runs, so this argument and the formats of order and report must stay compatible.
const serviceArgument = "secgossip-run-action"

// serviceOrder is the command that the agent asks the service to run, with its time limit.
type serviceOrder struct {
	Line  string
	Limit time.Duration
	ID    string // equals orderIDVariable of the service

	// LockFile is Action.LockFile for Line.
	LockFile string `json:",omitempty"`

	// AsUser is an action with a user, which runs in place of Line.
	AsUser *Action `json:",omitempty"`

	// CancelFD is the agent's descriptor of a pipe. A byte in that pipe ends the command, and a second byte kills it.
	CancelFD int `json:",omitempty"`

	// WantsSnapshots requests snapshots of the output.
	WantsSnapshots bool `json:",omitempty"`
}

// orderIDVariable is the environment variable that holds the id of a service's order. The agent reuses
// descriptor numbers, so a service that starts late could otherwise run the order of a later action.
const orderIDVariable = "SECGOSSIP_ORDER_ID"

// newOrder returns the order for a run.
func (a Action) newOrder(limit time.Duration, cancelFD int) serviceOrder {
	order := serviceOrder{Limit: limit, ID: rand.Text(), CancelFD: cancelFD, WantsSnapshots: a.Live != nil}
	if a.HasUser() || a.TakesArgument() {
		order.AsUser = &a
	} else {
		order.Line = a.Line
		order.LockFile = a.LockFile
	}
	return order
}

const (
	maxReport = 2 << 20 // fits an answer of 1 MiB and both streams in base64
	orderName = "secgossip-action"

	// startMark precedes the report. The service writes it before it starts the command, so only an empty pipe proves
	// that the command has not started.
	startMark = "\n"

	// stopGraceTime is how long a stopping agent waits for an action. Without this limit, an action that
	// restarts the agent would cause a deadlock.
	stopGraceTime = 10 * time.Second
	// reportTimeout is how long the agent waits for the report after the action's time limit and its cleanup,
	// because systemd may be busy. The service asks systemd before and after the command.
	reportTimeout = 30*time.Second + 2*maxSilence
)

// IsRootSystemdService reports whether this process is a systemd service that runs as root and can therefore start
// other services.
func IsRootSystemdService() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil && os.Geteuid() == 0 && os.Getppid() == 1 && os.Getenv("INVOCATION_ID") != ""
}

// errNotStarted is returned if systemd has not started the action and never will.
var errNotStarted = errors.New("systemd has not run it")

// errServiceStopped ends a command if systemd stops its service, for example at a shutdown.
var errServiceStopped = errors.New("killed: stopped by systemd")

// runAsService asks systemd to run an action, and waits for the report. It stops waiting when ctx ends, or
// stopGraceTime after stopping is closed. The action then continues. If the cause of ctx is ErrCancelled, it ends the
// action and still waits for the report.
func (a Action) runAsService(
	ctx context.Context, limit time.Duration, stopping <-chan struct{},
) (Report, error) {
	program, err := os.Executable()
	if err != nil {
		return Report{}, fmt.Errorf("%w: %w", errNotStarted, err)
	}
	var cancelPipe [2]int
	if err := unix.Pipe2(cancelPipe[:], unix.O_CLOEXEC); err != nil {
		return Report{}, fmt.Errorf("%w: %w", errNotStarted, err)
	}
	defer unix.Close(cancelPipe[0]) // after the order is closed; see openCancelPipe
	cancels := os.NewFile(uintptr(cancelPipe[1]), "cancellation of an action")
	defer cancels.Close()
	order := a.newOrder(limit, cancelPipe[0])
	orders, err := writeOrder(order)
	if err != nil {
		return Report{}, fmt.Errorf("%w: %w", errNotStarted, err)
	}
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		unix.Close(orders)
		return Report{}, fmt.Errorf("%w: %w", errNotStarted, err)
	}
	reports := os.NewFile(uintptr(pipe[0]), "report of an action")
	defer reports.Close()

	caller := ctx
	ctx, leave := context.WithTimeout(context.WithoutCancel(caller), limit+CleanupTime+reportTimeout)
	defer leave()
	defer context.AfterFunc(caller, func() {
		if context.Cause(caller) != ErrCancelled {
			leave()
			return
		}
		_, _ = cancels.Write([]byte{0}) // the action may have ended
		select {
		case <-a.Kill:
			_, _ = cancels.Write([]byte{0})
		case <-ctx.Done():
		}
	})()
	go func() {
		select {
		case <-ctx.Done():
		case <-stopping:
			retry.Sleep(ctx, stopGraceTime)
			leave()
		}
	}()
	defer context.AfterFunc(ctx, func() { _ = reports.SetReadDeadline(time.Now()) })()
	// A waiting systemd-run holds libraries, for which needrestart would restart the agent.
	startCtx, endStart := context.WithCancel(ctx)
	defer endStart()
	start := exec.CommandContext(startCtx, "systemd-run", "--quiet",
		"--collect", "--no-ask-password", "--service-type=oneshot",
		"--unit=run-secgossip-"+a.Name+":"+rand.Text()+".service", // no name contains a colon
		"--description=action "+a.Name+" of secgossip",
		"--property=KillMode=process", "--property=TimeoutStartSec=infinity",
		"--property=RefuseManualStop=yes", // against needrestart, which restarts services after a library update
		"--setenv="+orderIDVariable+"="+order.ID, "--",
		strings.ReplaceAll(program, "$", "$$"), serviceArgument,
		strconv.Itoa(os.Getpid()), strconv.Itoa(orders), strconv.Itoa(pipe[1]))
	start.WaitDelay = outputWaitTimeout
	// Read while systemd-run is still running, because a large report fills the pipe.
	awaitReport := sync.OnceValues(func() ([]byte, error) { return a.readReport(reports, endStart) })
	go awaitReport()
	// Systemd-run may fail although the action runs, so only the report counts.
	output, startErr := start.CombinedOutput()
	unix.Close(orders)
	unix.Close(pipe[1])
	text, err := awaitReport() // blocks until the service closes the pipe
	text, hasStarted := bytes.CutPrefix(text, []byte(startMark))
	var r Report
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return Report{}, errors.New("systemd did not report the end of the action in time")
	case ctx.Err() != nil && (err != nil || len(text) == 0):
		const why = "the agent is stopping and does not wait: the action may still run, or may have finished"
		return Report{Outcome: NotCompleted(why), Ending: Interrupted}, nil
	case err != nil:
		return Report{}, fmt.Errorf("waiting for the report of systemd: %w", err)
	case len(text) == 0 && hasStarted:
		return Report{}, errors.New("its service was killed, so its result is unknown")
	case len(text) == 0:
		return Report{}, fmt.Errorf("%w: %s (%v)", errNotStarted, strings.TrimSpace(string(output)), startErr)
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return Report{}, fmt.Errorf("the report of systemd: %w", err)
	}
	return r, nil
}

// writeOrder returns the descriptor of a memory file that contains o.
func writeOrder(o serviceOrder) (fd int, err error) {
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
