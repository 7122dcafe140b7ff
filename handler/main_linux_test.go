package handler

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

// doomedAgent is the name under which the test binary acts as an agent that a test will kill. Its arguments
// are the handler's program, a writable directory, the scratch root and the folder of the table.
const doomedAgent = "secgossip-test-agent"

// shimName is the documented process name of the shim.
const shimName = "secgossip-handler-shim"

// TestMain lets the test binary act as the shim and as the helper programs. It fails if the tests leak
// goroutines.
func TestMain(m *testing.M) {
	// In a real agent, the Go runtime opens its poller before main, and the shim must not close that
	// descriptor. This pipe opens the poller here, too.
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
	fixture.ShareTestProgram()
	goleak.VerifyTestMain(m)
}

func runDoomedAgent(program, writable, scratch, table string) {
	r, err := New(Config{
		Specs:       []Spec{{Filters: []Filter{{Kind: KindUser}}, Program: program}},
		Settings:    Settings{Writable: []string{writable}},
		ScratchRoot: scratch,
		Table:       TableConfig{Folder: table},
	})
	if err != nil {
		panic(err)
	}
	deliver(r, Event{Kind: KindUser, Name: "x"})
	select {}
}
