package await

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// With -v, this test prints the number of queries and replies for each size.
func TestCostOfAWaitDoesNotGrowWithTheCluster(t *testing.T) {
	for _, size := range []int{10, 100, 1000} {
		if size > 10 && testing.Short() {
			break
		}
		for _, tc := range []struct {
			handler          time.Duration
			queries, replies int
		}{{10 * time.Millisecond, 1, 1}, {20 * time.Second, 1, 2}, {299 * time.Second, 2, 3}, {time.Hour, 3, 3}} {
			synctest.Test(t, func(t *testing.T) {
				c := newLightCluster(t, size)
				for i := range size { // the handlers end at different times within the last tenth
					lead := tc.handler / 10 * time.Duration(i) / time.Duration(size)
					c.changeAfter(tc.handler-lead, fmt.Sprint("n", i), finish)
				}
				_, took := c.wait(5 * time.Minute)
				queries, replies := c.cost()
				t.Logf("%d nodes, handlers of %v: %d queries, %d replies per host", size, tc.handler, queries, replies)
				want := min(tc.handler, 5*time.Minute)
				if took != want || queries != tc.queries || replies != tc.replies {
					t.Errorf("ended after %v, want %v, %d queries and %d replies", took, want, tc.queries, tc.replies)
				}
			})
		}
	}
}

func TestRunningIsReportedWithinASecond(t *testing.T) {
	for _, kind := range []string{"held", "full host"} {
		synctest.Test(t, func(t *testing.T) {
			c := newLightCluster(t, 1)
			c.hosts["n0"].isFull = kind == "full host"
			c.changeAfter(5*time.Second, "n0", finish)
			tracker, took := c.wait(time.Minute)
			at, isKnown := tracker.runningAt["n0"]
			if !isKnown || at > time.Second || took > 5*time.Second+pollInterval {
				t.Errorf("%s: running at %v, end after %v, want at most 1s and 5.2s", kind, tracker.runningAt, took)
			}
		})
	}
}

// An agent refuses to hold a query if it is crowded with waits. Their polls must leave room for new events.
func TestRefusedWaitPollsSeldom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLightCluster(t, 1)
		c.heldErr = errors.New("too many queries")
		c.changeAfter(10*time.Minute, "n0", finish)
		tracker, took := c.wait(time.Hour)
		_, replies := c.cost("n0")
		if len(tracker.pending) > 0 || replies > 30 || took > 10*time.Minute+maxUnheldPause {
			t.Errorf("got %d replies in %v, expected the result within 10m30s and at most 30 replies", replies, took)
		}
	})
}

func TestOnlyAHostAtItsLimitAnswersPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLightCluster(t, 3)
		c.hosts["n0"].isFull = true
		for name := range c.hosts {
			c.changeAfter(20*time.Second, name, finish)
		}
		tracker, _ := c.wait(time.Minute)
		if _, replies := c.cost("n1", "n2"); replies != 2 || len(tracker.pending) > 0 {
			t.Errorf("got %d replies of a new host and the pending hosts %v, want 2 and none", replies, tracker.pending)
		}
	})
}

func TestLostQueryIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLightCluster(t, 2)
		c.hosts["n0"].isDeaf = true
		c.changeAfter(time.Second, "n0", func(h *lightHost) { h.isDeaf = false })
		c.changeAfter(time.Minute, "n0", finish)
		c.changeAfter(time.Second, "n1", finish)
		_, took := c.wait(time.Hour)
		if queries, _ := c.cost(); took != time.Minute || queries != 3 {
			t.Errorf("got the end after %v and %d queries, want 1m and 3", took, queries)
		}
	})
}

func TestHostOfALargeClusterCountsAsSilentLater(t *testing.T) {
	for size, want := range map[int]time.Duration{2: 3 * time.Second, 400: 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newLightCluster(t, size)
			for _, h := range c.hosts {
				h.isDone = true
			}
			c.hosts["n0"].isDeaf = true
			c.changeAfter(time.Second, "n0", func(h *lightHost) { h.isDeaf = false })
			if _, took := c.wait(time.Hour); took != want+pollInterval {
				t.Errorf("%d hosts: the second query came after %v, want %v", size, took, want+pollInterval)
			}
		})
	}
}

func TestHostIsAskedAgainWhenItReturns(t *testing.T) {
	for _, isNoticed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newLightCluster(t, 1)
			c.changeAfter(10*time.Second, "n0", func(h *lightHost) {
				h.stop()
				if isNoticed {
					h.isAbsent = true
					c.changes <- Change{Absent: []string{"n0"}}
				}
			})
			c.changeAfter(time.Minute, "n0", func(h *lightHost) {
				h.ctx, h.isAbsent, h.isDone = t.Context(), false, true
				c.changes <- Change{Started: []string{"n0"}}
			})
			_, took := c.wait(time.Hour)
			if queries, _ := c.cost(); took != time.Minute+pollInterval || queries != 2 {
				t.Errorf("noticed %v: ended after %v and %d queries, want 1m0.2s and 2", isNoticed, took, queries)
			}
		})
	}
}

func TestWaitEndsWhenTheAgentStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLightCluster(t, 1)
		c.heldErr = io.EOF
		tracker := &lightTracker{pending: map[string]bool{"n0": true}}
		if err := Wait(context.Background(), c, tracker, NewLimit(time.Minute)); err != io.EOF {
			t.Errorf("got %v, want io.EOF", err)
		}
	})
}
