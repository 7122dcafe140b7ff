package action

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// Socket is the server on which one run requests actions.
type Socket struct {
	listener   *os.File
	handle     *os.File
	cancel     context.CancelFunc
	goroutines sync.WaitGroup
}

const (
	// maxFastRequests and requestPause limit the work that one run can cause for the agent. After
	// maxFastRequests requests, each further request waits for requestPause.
	maxFastRequests = 100
	requestPause    = time.Second
	// nameTimeout is how long a run may take to send a name after it has connected.
	nameTimeout = 10 * time.Second
)

// Open creates a Socket and serves its requests one at a time. It calls answer with a valid name and a
// context that ends at Close or when the requester disconnects. Only this process's user may have write
// access to folder. Open leaves no file there.
func Open(folder string, answer func(ctx context.Context, name string) Outcome) (*Socket, error) {
	listener, handle, err := listenInFolder(folder)
	if (errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)) && os.Geteuid() == 0 {
		// A rollback must work on a full disk. /dev/shm is sticky, so no handler can replace root's folder there.
		listener, handle, err = listenInFolder("/dev/shm")
	}
	if err != nil {
		return nil, fmt.Errorf("socket for actions: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	d := &Socket{listener: listener, handle: handle, cancel: cancel}
	d.goroutines.Go(func() {
		defer listener.Close()
		for asked := 0; asked < maxFastRequests || retry.Sleep(ctx, requestPause); asked++ {
			conn, err := acceptRequest(listener)
			if err != nil {
				return
			}
			serveRequest(ctx, conn, answer)
		}
	})
	return d, nil
}

// Handle returns the descriptor to pass to the run. It can only be used to connect.
func (s *Socket) Handle() *os.File { return s.handle }

// Close cancels the current request and waits until answer has returned. It may be called more than once.
func (s *Socket) Close() {
	s.cancel()
	s.listener.Close()
	s.goroutines.Wait()
	s.handle.Close()
}

// listenInFolder creates a listening socket that is reachable only through handle. It removes the socket's
// path before it returns.
func listenInFolder(folder string) (listener, handle *os.File, err error) {
	dir, err := os.MkdirTemp(folder, "action-")
	if err != nil {
		return nil, nil, err
	}
	defer os.Remove(dir)
	dirFD, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	defer unix.Close(dirFD)
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, nil, err
	}
	listener = os.NewFile(uintptr(fd), "actions")
	const name = "socket"
	// Bind through the folder's descriptor, because a socket path is limited to 107 bytes.
	if err = unix.Bind(fd, &unix.SockaddrUnix{Name: filepath.Join(descriptorPath("self", dirFD), name)}); err == nil {
		defer unix.Unlinkat(dirFD, name, 0)
		err = unix.Listen(fd, 1)
	}
	if err == nil {
		fd, err = unix.Openat(dirFD, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		listener.Close()
		return nil, nil, err
	}
	handle = os.NewFile(uintptr(fd), "action socket handle")
	// The run may have another user, and connecting needs write permission.
	if err = unix.Chmod(descriptorPath("self", fd), 0o666); err != nil {
		listener.Close()
		handle.Close()
		return nil, nil, err
	}
	return listener, handle, nil
}

// descriptorPath returns the /proc path of a process's descriptor. The path works even if the file is unlinked.
func descriptorPath(pid string, fd int) string { return fmt.Sprintf("/proc/%s/fd/%d", pid, fd) }

func acceptRequest(listener *os.File) (*os.File, error) {
	raw, err := listener.SyscallConn()
	if err != nil {
		return nil, err
	}
	var fd int
	var accepted error
	err = raw.Read(func(listener uintptr) bool {
		for {
			fd, _, accepted = unix.Accept4(int(listener), unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK)
			if accepted != unix.EINTR && accepted != unix.ECONNABORTED {
				return accepted != unix.EAGAIN
			}
		}
	})
	if err == nil {
		err = accepted
	}
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "request for an action"), nil
}

// cancelOnDisconnect returns a context that ends when the peer closes conn or sends more data. Call stop
// before writing the answer.
func cancelOnDisconnect(ctx context.Context, conn *os.File) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	_ = conn.SetReadDeadline(time.Time{})
	var listening sync.WaitGroup
	listening.Go(func() {
		_, _ = conn.Read(make([]byte, 1)) // data and errors both cancel
		cancel()
	})
	return ctx, func() {
		_ = conn.SetReadDeadline(time.Now())
		listening.Wait()
	}
}

// serveRequest answers one request. Threat L14: only a valid name reaches answer, whatever the run sends.
func serveRequest(ctx context.Context, conn *os.File, answer func(context.Context, string) Outcome) {
	defer conn.Close()
	_ = conn.SetReadDeadline(time.Now().Add(nameTimeout))
	silent := context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })
	packet := make([]byte, maxName+1) // a longer packet is truncated and fails CheckName
	n, err := conn.Read(packet)
	silent()
	if err != nil {
		return // the requester has disconnected or sent nothing
	}
	name := string(packet[:n])
	var outcome Outcome
	if err := CheckName(name); err != nil {
		outcome = NotCompleted(err.Error())
	} else {
		waiting, stop := cancelOnDisconnect(ctx, conn)
		outcome = answer(waiting, name)
		stop()
	}
	text, _ := json.Marshal(outcome) // Outcome always encodes
	_, _ = conn.Write(text)          // the requester may have disconnected
}
