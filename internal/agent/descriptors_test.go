//go:build unix

package agent

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/problem"
)

func TestEightHandlersFitInTheDefaultLimit(t *testing.T) {
	if got := descriptorsNeeded(8); got > 1024-64 {
		t.Errorf("8 handlers need %d of 1024 descriptors, with less than 64 to spare", got)
	}
}

func TestLowDescriptorLimitIsRefusedWithAHint(t *testing.T) {
	need := descriptorsNeeded(3)
	if err := checkDescriptorLimit(need, 3); err != nil {
		t.Error(err)
	}
	err := checkDescriptorLimit(need-1, 3)
	var hinted *problem.Problem
	if !errors.As(err, &hinted) || !strings.Contains(hinted.Hint(), "LimitNOFILE=1024") || !strings.Contains(hinted.Hint(), "ulimit -n 1024") {
		t.Errorf("got %v, want a problem with a hint", err)
	}
}

// checkDescriptors relies on the Go runtime raising the soft limit.
func TestSoftLimitIsTheHardOne(t *testing.T) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if limit.Cur < limit.Max-1 { // the runtime stays one below, to notice a change by another process
		t.Errorf("the soft limit is %d and the hard one %d", limit.Cur, limit.Max)
	}
}
