package runner

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestBurstOfFailuresCausesFewEarlyReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var burst failureBurst
		expectReports := func(what string, jobs, expected int) {
			t.Helper()
			got := 0
			for i := range 600 {
				if burst.addFailure(fmt.Sprint(i % jobs)) {
					got++
				}
				time.Sleep(100 * time.Millisecond)
			}
			if got != expected {
				t.Errorf("%s: got %d early reports, expected %d", what, got, expected)
			}
		}
		expectReports("one job", 1, 1)
		expectReports("a second job", 2, 1)
		time.Sleep(burstPause)
		expectReports("200 jobs after a pause", 200, maxBurstJobs)
		burst.endBurst()
		expectReports("after a success", 1, 1)
	})
}
