package confine

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// replaceListener installs a filter with a listener in a new thread, closes that listener, and asks for a second one.
func replaceListener(first filter) (firstErr, secondErr unix.Errno) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the thread exits with the goroutine, and takes its filters along
		if _, _, firstErr = unix.Syscall6(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0, 0); firstErr != 0 {
			return
		}
		listen := func(f filter) unix.Errno {
			listener, errno := setFilter(f, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER)
			if errno == 0 {
				unix.Close(int(listener))
			}
			return errno
		}
		if firstErr = listen(first); firstErr == 0 {
			secondErr = listen(allowAll())
		}
	}()
	<-done
	return firstErr, secondErr
}

func allowAll() (f filter) {
	f.allowCall()
	return f
}

// Threat L08: a run can outlive the agent, whose exit closes the listener. The kernel then allows a new one.
func TestClosedListenerCannotBeReplaced(t *testing.T) {
	if err := CheckSeccompSupport(); err != nil {
		t.Skip(err)
	}
	firstErr, secondErr := replaceListener(allowAll())
	if firstErr != 0 || secondErr != 0 {
		t.Skipf("this kernel or container allows no second listener anyway: %v, %v", firstErr, secondErr)
	}
	if firstErr, secondErr = replaceListener(Policy{}.buildFilter(true)); firstErr != 0 || secondErr != unix.EBUSY {
		t.Errorf("got the errors %d and %d for the two listeners, expected none and EBUSY", firstErr, secondErr)
	}
}
