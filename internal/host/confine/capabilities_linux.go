package confine

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
	"kernel.org/pub/linux/libs/security/libcap/psx"
)

// ForbidNewPrivileges sets no_new_privs on every thread, so that no executed program can gain privileges.
func ForbidNewPrivileges() error {
	if _, _, errno := psx.Syscall6(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0, 0); errno != 0 {
		return fmt.Errorf("no_new_privs: %w", errno)
	}
	return nil
}

// ClearCapabilities removes the capabilities of every thread. That also empties the ambient set, which is a subset of
// the permitted set. If the calling thread has no capabilities, it does nothing. VerifyThreads checks the other
// threads.
func ClearCapabilities() error {
	if capabilities, err := Capabilities(); err != nil || capabilities == [2]unix.CapUserData{} {
		return err
	}
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var none [2]unix.CapUserData
	_, _, errno := psx.Syscall3(unix.SYS_CAPSET, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&none[0])), 0)
	if errno != 0 {
		return fmt.Errorf("dropping capabilities: %w", errno)
	}
	return nil
}

// ClearBoundingSet empties the bounding set of the calling thread, which its child processes inherit. It skips
// the other threads, because 40 calls on each thread would take about 5 ms.
func ClearBoundingSet() error {
	for capability := range uintptr(64) {
		err := unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0)
		if err == unix.EINVAL {
			break // past the last capability
		}
		if err != nil {
			return fmt.Errorf("dropping capability %d: %w", capability, err)
		}
	}
	return nil
}

// Capabilities returns the capabilities of the calling thread.
func Capabilities() (capabilities [2]unix.CapUserData, err error) {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	if err := unix.Capget(&header, &capabilities[0]); err != nil {
		return capabilities, fmt.Errorf("reading capabilities: %w", err)
	}
	return capabilities, nil
}
