package confine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"strings"

	"golang.org/x/sys/unix"
)

// NoCapabilities is an empty set of capabilities in /proc/PID/status.
const NoCapabilities = "0000000000000000"

// ErrNotReported is returned if /proc/PID/status lacks a field, as with an emulated kernel.
var ErrNotReported = errors.New("the kernel does not report it")

// VerifyThreads checks that every thread has no capabilities and cannot gain privileges. If hasFilter is true, every
// thread must have a seccomp filter. more holds further fields of /proc/PID/status with their expected values. It
// returns ErrNotReported only if all reported fields are as expected.
func VerifyThreads(hasFilter bool, more map[string]string) error {
	want := map[string]string{
		"NoNewPrivs": "1", "CapInh": NoCapabilities, "CapPrm": NoCapabilities,
		"CapEff": NoCapabilities, "CapAmb": NoCapabilities,
	}
	if hasFilter {
		want["Seccomp"] = "2"
	}
	maps.Copy(want, more)
	threads, err := ListProcFolder("/proc/self/task")
	if err != nil {
		return err
	}
	buffer := make([]byte, 0, 2<<10)
	var notReported error
	for _, thread := range threads {
		status, err := readAll("/proc/self/task/"+thread+"/status", unix.Read, buffer)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) {
			continue // the thread has exited
		}
		if err != nil {
			return err
		}
		text := string(status)
		for field, value := range want {
			_, rest, isThere := strings.Cut(text, "\n"+field+":")
			line, _, _ := strings.Cut(rest, "\n")
			if !isThere {
				notReported = fmt.Errorf("%s: %w", field, ErrNotReported)
			} else if strings.Join(strings.Fields(line), " ") != value {
				return fmt.Errorf("thread %s is not confined: %s is %q, not %q", thread, field, line, value)
			}
		}
	}
	return notReported
}
