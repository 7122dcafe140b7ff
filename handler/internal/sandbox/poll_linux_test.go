package sandbox

import (
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// If a signal looked like a seccomp notification, the agent would wait for a call that never comes, and the
// run would not end.
func TestSignalsAreNoEventsOfADescriptor(t *testing.T) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	defer writer.Close()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	thread, done := unix.Gettid(), make(chan struct{})
	defer close(done)
	go func() {
		for {
			select {
			case <-done:
				return
			default:
				_ = unix.Tgkill(os.Getpid(), thread, unix.SIGURG) // the signal that the Go runtime uses for preemption
			}
		}
	}()
	fd := int32(reader.Fd())
	for i := range 10_000 {
		if ready, err := poll([]unix.PollFd{{Fd: fd, Events: unix.POLLIN}}, 0); err != nil || ready != 0 {
			t.Fatalf("call %d: an empty pipe has %d events, %v", i, ready, err)
		}
	}
}
