package action

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// turnPause is the pause between two attempts to lock the pipes.
const turnPause = 20 * time.Millisecond

// Ask asks the agent to run an action, and waits for the outcome. It works in every process of a run whose
// handler has actions.
func Ask(ctx context.Context, name string) (Outcome, error) {
	if err := CheckName(name); err != nil {
		return Outcome{}, err
	}
	// Try the ancestors too, because many languages close extra descriptors in child processes.
	for pid := os.Getpid(); pid > 0; pid = parentOf(pid) {
		if requests := descriptorPath(strconv.Itoa(pid), Descriptor); isPipe(requests, requestsMode) {
			if answers := descriptorPath(strconv.Itoa(pid), Descriptor+1); isPipe(answers, answersMode) {
				return exchange(ctx, requests, answers, name)
			}
		}
	}
	return Outcome{}, ErrNone
}

// descriptorPath returns the path at which a descriptor of a process can be opened again.
func descriptorPath(pid string, fd int) string { return fmt.Sprintf("/proc/%s/fd/%d", pid, fd) }

func isPipe(path string, mode fs.FileMode) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode() == fs.ModeNamedPipe|mode
}

// exchange sends one request and reads its answer. It skips the answers for requesters that were killed.
func exchange(ctx context.Context, requestsPath, answersPath, name string) (Outcome, error) {
	requests, err := os.OpenFile(requestsPath, os.O_WRONLY, 0)
	if err != nil {
		return Outcome{}, err
	}
	defer requests.Close() // releases the lock
	answers, err := os.Open(answersPath)
	if err != nil {
		return Outcome{}, err
	}
	defer answers.Close()
	lock := func() error { return unix.Flock(int(requests.Fd()), unix.LOCK_EX|unix.LOCK_NB) }
	for err = lock(); err == unix.EWOULDBLOCK && retry.Sleep(ctx, turnPause); {
		err = lock()
	}
	id := rand.Text()
	if err == nil {
		_, err = fmt.Fprintln(requests, id+" "+name)
	}
	if err != nil {
		return Outcome{}, fmt.Errorf("asking the agent for the action: %w", errors.Join(ctx.Err(), err))
	}
	defer context.AfterFunc(ctx, func() { _ = answers.SetDeadline(time.Now()) })()
	lines := bufio.NewScanner(answers)
	for lines.Scan() {
		if text, ok := strings.CutPrefix(lines.Text(), id+" "); ok {
			return parseOutcome([]byte(text))
		}
	}
	return Outcome{}, fmt.Errorf("waiting for the action: %w", cmp.Or(ctx.Err(), lines.Err(), io.EOF))
}

// parentOf returns the parent pid of a process, or 0 if the parent is not visible.
func parentOf(pid int) int {
	p, _ := readProcess(pid)
	return p.parent
}
