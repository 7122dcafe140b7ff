// Package missing skips tests for which this machine lacks a program, a kernel feature or a privilege.
//
// CI sets TEST_MACHINE=complete. Such a skip then is a failure, so that no test stops running unnoticed.
package missing

import (
	"os"
	"testing"
)

// Skipf skips a test because this machine lacks a program or a feature.
func Skipf(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("TEST_MACHINE") == "complete" {
		t.Fatalf("TEST_MACHINE is complete, so this test must not skip: "+format, args...)
	}
	t.Skipf(format, args...)
}

// SkipPrivilegedf is like Skipf for a feature that only root has. An ordinary user skips the test on every machine.
func SkipPrivilegedf(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skipf(format, args...)
	}
	Skipf(t, format, args...)
}
