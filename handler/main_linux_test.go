package handler

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"
)

// doomedAgent is what the test binary is called when it is an agent that a
// test is going to kill. Its arguments are a program, a directory that the
// handler may write to, the scratch root, and the kind of the event that it runs
// the program for.
const doomedAgent = "secgossip-test-agent"

// shimName is what the shim is called, as documents say.
const shimName = "secgossip-handler-shim"

// TestMain lets the test binary be the shim, and fails if goroutines are left when all tests
// are done.
func TestMain(m *testing.M) {
	// In a whole agent the Go runtime opens its poller before main begins, which the shim
	// must not close. This pipe has the same effect.
	early, late, err := os.Pipe()
	if err != nil {
		panic(err)
	}
	ShimMain()
	early.Close()
	late.Close()
	switch filepath.Base(os.Args[0]) {
	case stampProgram:
		runStampProgram()
	case askProgram:
		runAskProgram()
	case largeProgram:
		runLargeProgram()
	}
	if os.Args[0] == doomedAgent {
		runDoomedAgent(os.Args[1], os.Args[2], os.Args[3], os.Args[4])
	}
	goleak.VerifyTestMain(m)
}

func runDoomedAgent(program, writable, scratch, kind string) {
	r, err := New(Config{
		Specs:       []Spec{{Filters: []Filter{{Kind: KindUser}}, Program: program}},
		Settings:    Settings{Writable: []string{writable}},
		ScratchRoot: scratch,
	})
	if err != nil {
		panic(err)
	}
	r.Dispatch(Event{Kind: Kind(kind), Name: "x"})
	select {}
}
