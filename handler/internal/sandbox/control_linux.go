package sandbox

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// errNoJob is returned if the agent has ended or discarded this shim before sending a job.
var errNoJob = errors.New("the agent has closed the control socket")

// newControl creates the socket pair on which a shim receives its job and reports its status. The program
// never gets either end.
func newControl() (pipe, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return pipe{}, fmt.Errorf("control socket: %w", err)
	}
	// The agent's end must be non-blocking for deadlines. The shim uses no deadlines.
	err = unix.SetNonblock(fds[0], true)
	return pipe{agentEnd: os.NewFile(uintptr(fds[0]), "control socket"), childEnd: os.NewFile(uintptr(fds[1]), "control socket")}, err
}

// sendJob sends a job and its descriptors to the shim. It does not block, because the socket's buffer is
// still empty.
func sendJob(control *os.File, job *job, files []*os.File) error {
	text, err := memoryFile("job", job)
	if err != nil {
		return err
	}
	defer text.Close()
	fds := []int{int(text.Fd())}
	for _, file := range files {
		fds = append(fds, int(file.Fd()))
	}
	conn, err := control.SyscallConn()
	if err != nil {
		return err
	}
	var sent error
	err = conn.Control(func(fd uintptr) {
		sent = unix.Sendmsg(int(fd), []byte{0}, unix.UnixRights(fds...), nil, unix.MSG_NOSIGNAL|unix.MSG_DONTWAIT)
	})
	if err := errors.Join(err, sent); err != nil {
		return fmt.Errorf("sending the job: %w", err)
	}
	return nil
}

// reportConfined notifies the agent that this process is confined and waits for its job. It passes the
// seccomp listener to the agent and closes the local copy. listener is -1 if there is none.
func reportConfined(listener int) error {
	var rights []byte
	if listener >= 0 {
		rights = unix.UnixRights(listener)
		defer unix.Close(listener)
	}
	if err := unix.Sendmsg(controlFD, []byte(confinedMark), rights, nil, unix.MSG_NOSIGNAL); err != nil {
		return fmt.Errorf("control socket: %w", err)
	}
	return nil
}

// receiveStatus reads one status message of the shim. listener is the attached seccomp listener, or nil.
func receiveStatus(control *os.File, status []byte) (n int, listener *os.File, err error) {
	conn, err := control.SyscallConn()
	if err != nil {
		return 0, nil, err
	}
	rights := make([]byte, unix.CmsgSpace(4))
	var size int
	var received error
	err = conn.Read(func(fd uintptr) bool {
		n, size, _, _, received = unix.Recvmsg(int(fd), status, rights, unix.MSG_CMSG_CLOEXEC)
		return received != unix.EAGAIN && received != unix.EINTR
	})
	if err = errors.Join(err, received); err != nil {
		return 0, nil, err
	}
	if size > 0 {
		messages, err := unix.ParseSocketControlMessage(rights[:size])
		if err != nil || len(messages) != 1 {
			return n, nil, fmt.Errorf("control socket: %d messages with descriptors (%v)", len(messages), err)
		}
		fds, err := unix.ParseUnixRights(&messages[0])
		if err != nil {
			return n, nil, fmt.Errorf("control socket: %w", err)
		}
		if err := unix.SetNonblock(fds[0], true); err != nil {
			return n, nil, err
		}
		listener = os.NewFile(uintptr(fds[0]), "listener")
	}
	return n, listener, nil
}

// maxJobDescriptors is the maximum number of descriptors sent with a job. A self-test sends the job file, the
// program, the self-test program and the script. A normal run sends at most Run.ExtraFile instead of the last
// two.
const maxJobDescriptors = 4

// receiveJob waits for the job of this shim. It needs no deadline, because the socket closes if the agent
// ends or discards the shim.
func receiveJob(spec *spec) (*job, error) {
	var message [1]byte
	rights := make([]byte, unix.CmsgSpace(4*maxJobDescriptors))
	var n, size, flags int
	for {
		var err error
		n, size, flags, _, err = unix.Recvmsg(controlFD, message[:], rights, unix.MSG_CMSG_CLOEXEC)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("control socket: %w", err)
		}
		break
	}
	if n == 0 {
		return nil, errNoJob
	}
	messages, err := unix.ParseSocketControlMessage(rights[:size])
	if err != nil || len(messages) != 1 || flags&unix.MSG_CTRUNC != 0 {
		return nil, fmt.Errorf("control socket: %d messages with descriptors and flags %#x (%v)", len(messages), flags, err)
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, fmt.Errorf("control socket: %w", err)
	}
	job := &job{spec: spec}
	if err := readMemoryFile(fds[0], "job", job); err != nil {
		return nil, err
	}
	places := job.descriptors()
	if len(places) != len(fds)-1 {
		return nil, fmt.Errorf("control socket: %d descriptors came with a job that needs %d", len(fds)-1, len(places))
	}
	for i, place := range places {
		*place = fds[i+1]
	}
	return job, nil
}
