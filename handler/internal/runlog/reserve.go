package runlog

import (
	"fmt"
	"maps"
	"slices"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

const (
	// reserveSize is the minimum number of zero bytes after the last line. They let jobs run on a full disk, and spare
	// most syncs a change of the file's size.
	reserveSize = 1 << 20

	// rationedSize is the last part of the reserve. There, each job may start rationedStarts times, so that monitoring
	// or a burst of events leaves room for the job that cleans up.
	rationedSize   = 512 << 10
	rationedStarts = 10
)

// ration holds the use of the last part of the reserve.
type ration struct {
	cause       error          // why the reserve cannot grow
	startsByKey map[string]int // by the key of the job
}

// reserveSpace restores the reserve. If the disk is full, the file continues with the remainder.
func (f *file) reserveSpace() {
	var err error
	f.allocatedSize, err = disk.Reserve(f.handle, max(f.allocatedSize, f.junkEnd), f.size, reserveSize)
	isShort := err != nil && f.allocatedSize-f.size < rationedSize
	switch {
	case isShort && f.ration == nil:
		f.ration = &ration{cause: err, startsByKey: make(map[string]int)}
	case !isShort && f.ration != nil:
		maps.Copy(f.changedIDs, f.deferredIDs)
		clear(f.deferredIDs)
		f.ration = nil
	}
}

// deferRecord reports whether a record must wait until the disk has room. A new event whose jobs are all queued can
// wait, because the network process keeps it. Values and member events run without a stored start.
func (f *file) deferRecord(r Record, isNew bool) bool {
	canWait := isNew && !slices.ContainsFunc(r.Jobs, func(job Job) bool { return job.State != outcome.Queued })
	if r.Kind != "" {
		canWait = !slices.ContainsFunc(r.Jobs, func(job Job) bool { return job.IsDismissed })
	}
	if f.ration == nil || !canWait {
		return false
	}
	f.deferredIDs[r.ID] = true
	return true
}

// takeRation counts a start of the job with a key. It returns an error if that job has used up its share.
func (f *file) takeRation(key string) error {
	if f.ration != nil && f.handle != nil {
		f.reserveSpace() // the disk may have room again
	}
	if f.ration == nil {
		return nil
	}
	if f.ration.startsByKey[key] >= rationedStarts {
		return fmt.Errorf("cannot record the start: %w", f.ration.cause)
	}
	f.ration.startsByKey[key]++
	return nil
}
