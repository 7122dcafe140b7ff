package cli

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/prompt"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/trustlist"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/rpcauth"
)

// DefaultTimeout is how long commands wait for the agent.
const DefaultTimeout = client.DefaultTimeout

// Env holds the standard streams, the global flags and the state that all commands share. Package main and the flags
// set the exported fields before a command runs. Only `agent` then sets LogFormat. A command that needs another
// address or timeout passes it to a method such as ConnectTo.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Prompter       prompt.Prompter // asks for passphrases on these streams

	LogFormat string // the format of warnings and errors; empty for text
	Version   string // the release number of this program

	// WorkFactor is the cost of the key derivation for passphrases. Zero selects the default of package
	// keyring. Only tests set it.
	WorkFactor int
	// AfterStep stops an emergency between two steps. Only tests set it.
	AfterStep trustlist.Observer

	homeDir   string        // --home
	RPCAddr   string        // --rpc-addr
	JSON      bool          // --json
	Timeout   time.Duration // --timeout, or its default
	SerfFlags []string      // agent flags that only Serf has

	hasTimeout   bool            // the user has passed --timeout
	isForCluster bool            // the command may use any agent of the client; see isClusterCommand
	neededGrants []rpcauth.Grant // see listNeededGrants

	change      string        // description of the change that the command has made; see RecordChange
	fatalSignal *atomic.Value // the syscall.Signal for EndIfInterrupted, if any; see NewContext

	remoteClient *homedir.Client // client of the latest session as it was loaded, if the home has no node

	hasWarnedOfEnd bool  // see warnOfClientEnd
	hasTriedSSHKey bool  // see Env.TrySSHKey
	isHardened     bool  // see HardenProcess
	obstacle       error // see NodeObstacle
}

// PrepareFor sets the fields that depend on the selected command. Call it after the flags are parsed.
func (e *Env) PrepareFor(cmd *cobra.Command, args []string) {
	e.isForCluster = isClusterCommand(cmd)
	e.neededGrants = listNeededGrants(cmd, args)
	e.hasTimeout = cmd.Flags().Changed("timeout")
}

// ShortTimeout returns the time limit for a peer that is probably off. That is the user's --timeout, or else limit.
func (e *Env) ShortTimeout(limit time.Duration) time.Duration {
	if e.hasTimeout {
		return e.Timeout
	}
	return min(e.Timeout, limit)
}

// CopyWithAddr returns a copy of e for another --rpc-addr. The copy has its own record of changes, warnings and
// prompts.
func (e *Env) CopyWithAddr(addr string) *Env {
	other := *e
	other.RPCAddr = addr
	return &other
}

// CopyWithHome is like CopyWithAddr, for another --home.
func (e *Env) CopyWithHome(dir string) *Env {
	other := *e
	other.homeDir = dir
	return &other
}

// CopyWithStderr is like CopyWithAddr, for another standard error.
func (e *Env) CopyWithStderr(stderr io.Writer) *Env {
	other := *e
	other.Stderr = stderr
	other.Prompter.Stderr = stderr
	return &other
}

// CopyWithTimeout is like CopyWithAddr, for another --timeout.
func (e *Env) CopyWithTimeout(timeout time.Duration) *Env {
	other := *e
	other.Timeout = timeout
	return &other
}

// RecordChange records what the command has changed. If the result cannot be printed, the error mentions the
// change. Otherwise a script would assume that nothing happened and run the command again.
func (e *Env) RecordChange(format string, args ...any) { e.change = fmt.Sprintf(format, args...) }
