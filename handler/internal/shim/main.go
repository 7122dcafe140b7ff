// Command secgossip-shim confines the programs of an agent's handlers. The agent starts it for each run, see
// package sandbox. If this command is missing, the agent uses its own executable, which takes three times as
// long to start.
package main

import (
	"fmt"
	"os"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
)

func main() {
	sandbox.Main()
	fmt.Fprintln(os.Stderr, "secgossip-shim: only an agent of secgossip can start this program, to run a handler")
	os.Exit(2)
}
