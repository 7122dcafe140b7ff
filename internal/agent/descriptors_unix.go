//go:build unix

package agent

import (
	"fmt"
	"syscall"

	"github.com/secgossip/secgossip/internal/agent/metrics"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/secgossip"
)

// An agent must never run out of descriptors, however many connections arrive. It needs 582 for the node, 198
// for RPC, 10 for metrics, 17 for each handler and 32 for the rest. The rest covers the standard streams, the
// lock of the home, the Go runtime and files in use. That makes 822 without handlers and 958 with 8 handlers,
// within the usual default limit of 1,024.
const (
	// descriptorsPerHandler is the peak number of descriptors for one run of a handler. It covers the shim's spec, the
	// program and its interpreter, the scratch lock, the cgroup, both ends of three pipes and of the control socket,
	// three descriptors for starting the process, and the seccomp listener.
	descriptorsPerHandler = 17
	otherDescriptors      = 32
)

// descriptorsNeeded returns the maximum number of descriptors that an agent with this many concurrent
// handler runs uses.
func descriptorsNeeded(handlers int) uint64 {
	return uint64(secgossip.Descriptors + rpc.MaxDescriptors +
		metrics.MaxDescriptors + descriptorsPerHandler*handlers + otherDescriptors)
}

// checkDescriptors returns an error if an agent with this many concurrent handler runs could run out of descriptors. It
// can check the soft limit, because the Go runtime raises that to the hard limit at startup.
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
	return problem.LimitLow.Wrap(
		fmt.Errorf("the limit of open files is %d, and an agent with %d jobs needs %d", limit, handlers, need),
		"raise the hard limit: LimitNOFILE={} in the unit of systemd, or {} as root in the shell that starts it",
		max(1024, need), problem.Here("ulimit -n {1}", max(1024, need)))
}
