//go:build unix

package agent

import (
	"fmt"
	"syscall"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/metrics"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/secgossip"
)

// The descriptors that an agent needs at most, so that no number of connections makes it
// run out: 582 of the node, 198 of the RPC, 10 of the metrics, 17 for each handler, and
// 32 for the rest: stdin, stdout, stderr, the lock of the home, those of the runtime, and
// files while they are read or written. That is 822, and with 8 handlers 958 of the 1,024
// that systems allow by default.
const (
	// A run has what its shim is told, the program and its interpreter, the lock of
	// its scratch, its cgroup, both ends of three pipes and of the control socket until it
	// has started and one end after, three that starting takes and, if it is pre-forked,
	// the list of mounts. What is checked on the way to some of them is closed by then.
	descriptorsPerHandler = 17
	otherDescriptors      = 32
)

// descriptorsNeeded returns how many an agent with that many handlers needs at most.
func descriptorsNeeded(handlers int) uint64 {
	return uint64(secgossip.Descriptors + rpc.Descriptors + metrics.Descriptors + descriptorsPerHandler*handlers + otherDescriptors)
}

// checkDescriptors returns an error if an agent with that many handlers could run out of
// descriptors. Go has raised the soft limit to the hard one at the start of this program,
// and gives handlers the old one.
func checkDescriptors(handlers int) error {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fmt.Errorf("reading the limit of open files: %w", err)
	}
	return checkDescriptorLimit(uint64(limit.Cur), handlers)
}

func checkDescriptorLimit(limit uint64, handlers int) error {
	need := descriptorsNeeded(handlers)
	if limit >= need {
		return nil
	}
	return &home.Problem{
		Err:  fmt.Errorf("the limit of open files is %d, and an agent with %d handlers needs %d", limit, handlers, need),
		Next: fmt.Sprintf("raise the hard limit: LimitNOFILE=%d in the unit of systemd, or `ulimit -n %d` as root in the shell that starts it", max(1024, need), max(1024, need)),
	}
}
