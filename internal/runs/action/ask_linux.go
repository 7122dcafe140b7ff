package action

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Ask asks the agent to run an action, and waits for the outcome. It works in every process of a run whose
// handler has actions.
func Ask(ctx context.Context, name string) (Outcome, error) {
	if err := CheckName(name); err != nil {
		return Outcome{}, err
	}
	conn, err := connectToAgent()
	if err != nil {
		return Outcome{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	if _, err := conn.Write([]byte(name)); err != nil {
		return Outcome{}, fmt.Errorf("asking the agent for the action: %w", err)
	}
	packet := make([]byte, maxOutcome)
	n, err := conn.Read(packet)
	if err != nil {
		return Outcome{}, fmt.Errorf("waiting for the action: %w", errors.Join(ctx.Err(), err))
	}
	return parseOutcome(packet[:n])
}

// connectToAgent connects through Descriptor of this process or of an ancestor. It tries the ancestors
// because many languages close extra descriptors in child processes.
func connectToAgent() (*os.File, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	for pid := os.Getpid(); pid > 0; pid = parentOf(pid) {
		err := unix.EINTR
		for err == unix.EINTR {
			err, _ = unix.Connect(fd,
				&unix.SockaddrUnix{Name: descriptorPath(strconv.Itoa(pid), Descriptor)}).(unix.Errno)
		}
		if err != 0 {
			continue
		}
		if err := unix.SetNonblock(fd, true); err != nil { // deadlines need a non-blocking socket
			unix.Close(fd)
			return nil, err
		}
		return os.NewFile(uintptr(fd), "agent"), nil
	}
	unix.Close(fd)
	return nil, ErrNone
}

// parentOf returns the parent pid of a process, or 0 if the parent is not visible.
func parentOf(pid int) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(status)) {
		if text, ok := strings.CutPrefix(line, "PPid:"); ok {
			parent, _ := strconv.Atoi(strings.TrimSpace(text))
			return parent
		}
	}
	return 0
}
