package action

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/retry"
)

// Socket is where one run asks for actions.
type Socket struct {
	listener *os.File
	handle   *os.File
	cancel   context.CancelFunc
	serving  sync.WaitGroup
}

const (
	// maxFastRequests and askedPause bound the work that one run can make for the agent. After so many
	// requests there is a pause before each.
	maxFastRequests = 100
	requestPause    = time.Second
	// nameTimeout is how long a run may take to say a name after it has connected.
	nameTimeout = 10 * time.Second
)

// Open makes a door. For each request it calls answer, for one after the other, with a valid
// name and a context that ends with the door. Folder is one that only this process's user can
// write to; nothing stays in it.
func Open(folder string, answer func(ctx context.Context, name string) Outcome) (*Socket, error) {
	listener, handle, err := listenInFolder(folder)
	if err != nil {
		return nil, fmt.Errorf("socket for actions: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	d := &Socket{listener: listener, handle: handle, cancel: cancel}
	d.serving.Go(func() {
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

// Handle is the descriptor for the run. One can connect by it, and do nothing else.
func (d *Socket) Handle() *os.File { return d.handle }

// Close ends what is being answered, and returns when no call of answer is left. It may be
// called again.
func (d *Socket) Close() {
	d.cancel()
	d.listener.Close()
	d.serving.Wait()
	d.handle.Close()
}

// listenInFolder makes a socket that is reached by the handle alone: its path is gone when listen
// returns.
func listenInFolder(folder string) (listener, handle *os.File, err error) {
	dir, err := os.MkdirTemp(folder, "action-")
	if err != nil {
		return nil, nil, err
	}
	defer os.Remove(dir)
	at, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	defer unix.Close(at)
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, nil, err
	}
	listener = os.NewFile(uintptr(fd), "actions")
	const name = "socket"
	// The path of a socket has 107 bytes at most, so it begins at the folder.
	if err = unix.Bind(fd, &unix.SockaddrUnix{Name: filepath.Join(descriptorPath("self", at), name)}); err == nil {
		defer unix.Unlinkat(at, name, 0)
		err = unix.Listen(fd, 1)
	}
	if err == nil {
		fd, err = unix.Openat(at, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		listener.Close()
		return nil, nil, err
	}
	handle = os.NewFile(uintptr(fd), "way to actions")
	// The run has another user, and to connect is to write.
	if err = unix.Chmod(descriptorPath("self", fd), 0o666); err != nil {
		listener.Close()
		handle.Close()
		return nil, nil, err
	}
	return listener, handle, nil
}

// descriptorPath leads to what a process has open, also if that has no path any more.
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

// cancelOnDisconnect is ctx until the caller closes its end, or says anything more. Call stop before
// the answer.
func cancelOnDisconnect(ctx context.Context, conn *os.File) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	_ = conn.SetReadDeadline(time.Time{})
	var listening sync.WaitGroup
	listening.Go(func() {
		_, _ = conn.Read(make([]byte, 1)) // whatever comes of it
		cancel()
	})
	return ctx, func() {
		_ = conn.SetReadDeadline(time.Now())
		listening.Wait()
	}
}

// serveRequest answers one request. Threat L14: whatever the run sends, it is a valid name or nothing.
func serveRequest(ctx context.Context, conn *os.File, answer func(context.Context, string) Outcome) {
	defer conn.Close()
	_ = conn.SetReadDeadline(time.Now().Add(nameTimeout))
	silent := context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })
	packet := make([]byte, maxName+1) // A longer packet is cut off there, and is no name.
	n, err := conn.Read(packet)
	silent()
	if err != nil {
		return // It has gone, or says nothing.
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
	text, _ := json.Marshal(outcome) // It has no value that JSON lacks.
	_, _ = conn.Write(text)          // The caller may have gone.
}
