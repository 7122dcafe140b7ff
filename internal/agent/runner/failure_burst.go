package runner

import (
	"slices"
	"sync"
	"time"
)

const (
	// burstPause is the time without a failure that ends a burst. The node shares its problems at this interval anyway.
	burstPause = 5 * time.Second

	// maxBurstJobs is the maximum number of jobs in a burst whose first failure the members receive at once.
	maxBurstJobs = 3
)

// failureBurst selects the failures that are worth an early health report. The zero value is ready to use.
type failureBurst struct {
	mu       sync.Mutex
	jobs     []string // the first jobs that have failed in this burst
	latestAt time.Time
}

// addFailure records a failure of a job, and reports whether the members should receive it at once.
func (b *failureBurst) addFailure(job string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.latestAt) > burstPause {
		b.jobs = nil
	}
	b.latestAt = time.Now()
	if len(b.jobs) == maxBurstJobs || slices.Contains(b.jobs, job) {
		return false
	}
	b.jobs = append(b.jobs, job)
	return true
}

// endBurst ends the burst after a success, because the next failure may be the only warning of this host.
func (b *failureBurst) endBurst() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.jobs = nil
}
