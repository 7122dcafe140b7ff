package agent

import "testing"

func TestAllocatedBytesAreCounted(t *testing.T) {
	before := allocatedBytes()
	if kept := make([]byte, minAllocationForGC); allocatedBytes()-before < uint64(len(kept)) {
		t.Errorf("%d bytes were allocated and %d counted", len(kept), allocatedBytes()-before)
	}
}
