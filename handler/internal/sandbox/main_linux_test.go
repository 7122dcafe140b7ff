package sandbox

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"
)

// TestMain lets the test binary be the shim, and fails if goroutines are left when all tests
// are done.
func TestMain(m *testing.M) {
	// In a whole agent the Go runtime opens its poller before main begins, which the shim
	// must not close. This pipe has the same effect.
	early, late, err := os.Pipe()
	if err != nil {
		panic(err)
	}
	Main()
	early.Close()
	late.Close()
	switch filepath.Base(os.Args[0]) {
	case attackProgram:
		runAttack()
	case socketsProgram:
		runSocketsProgram()
	}
	switch os.Args[0] {
	case containerName:
		runContainer(os.Args[1])
	case containedName:
		runContainedAgent(os.Args[1])
	}
	goleak.VerifyTestMain(m)
}
