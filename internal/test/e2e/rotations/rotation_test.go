package rotations

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// Threat N17: no event is lost or duplicated while the epochs change.
func TestNoEventIsLostWhileRealAgentsRotate(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		newCluster(t, 1, 1).fireAndRotate(20, 1)
		return
	}
	newCluster(t, 1, 2).fireAndRotate(200, 3)
}

// BenchmarkRotation measures rotations on an idle cluster and while 1,000 events are fired. One run measures
// both, so that their ratio is comparable across machines. With a hundred agents it measures only the idle
// case, which already saturates two processors.
func BenchmarkRotation(b *testing.B) {
	for _, size := range []int{3, 30, 100} {
		b.Run(fmt.Sprintf("%dAgents", size), func(b *testing.B) {
			for range b.N {
				c := newCluster(b, 1, size-1)
				rest := c.reportRotations(b, "rest", c.fireAndRotate(0, 6))
				if size > 30 {
					continue
				}
				fire := c.reportRotations(b, "fire", c.fireAndRotate(1000, 6))
				b.ReportMetric(fire/rest, "fire/rest")
			}
		})
	}
}

// reportRotations reports the timings of rotations, and returns the median time in seconds until all nodes
// use the new epoch.
func (c *cluster) reportRotations(b *testing.B, when string, all []rotation) float64 {
	installed, _ := medianAndMax(all, func(r rotation) time.Duration { return r.installTime })
	using, usingMost := medianAndMax(all, func(r rotation) time.Duration { return r.useTime })
	took, tookMost := medianAndMax(all, func(r rotation) time.Duration { return r.totalTime })
	b.Logf("%s: %d rotations: installed %s, used by all %s (most %s), the last removed %s (most %s)",
		when, len(all), installed, using, usingMost, took, tookMost)
	b.ReportMetric(using.Seconds()*1000, when+"-used-p50-ms")
	b.ReportMetric(usingMost.Seconds()*1000, when+"-used-max-ms")
	b.ReportMetric(tookMost.Seconds()*1000, when+"-removed-max-ms")
	return using.Seconds()
}

// fireAndRotate fires events at the second node while the first node rotates at least the given number of
// times. It checks that every node receives every event exactly once.
func (c *cluster) fireAndRotate(events, rotations int) (all []rotation) {
	c.Helper()
	var listeners []*listener
	for _, n := range c.nodes {
		listeners = append(listeners, c.listen(n))
	}
	m := c.newEventSender(c.nodes[1])
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	var fired []string
	done := make(chan error, 1)
	begun := time.Now()
	var took time.Duration
	go func() {
		for range events {
			id, err := m.fireEvent(ctx)
			if err != nil {
				done <- err
				return
			}
			fired = append(fired, id)
		}
		took = time.Since(begun)
		done <- nil
	}()
	for firing := true; firing || len(all) < rotations; {
		all = append(all, c.mustRotate(c.nodes[0]))
		select {
		case err := <-done:
			c.must(err)
			firing = false
		default:
		}
	}
	late := c.await(lab.Patience, func(context.Context) error {
		for _, l := range listeners {
			if err := l.check(fired); err != nil {
				return err
			}
		}
		return nil
	})
	if events > 0 {
		c.Logf("%d events at %.0f/s, at all %d nodes %s after the last rotation; %d rotations meanwhile",
			events, float64(events)/took.Seconds(), len(c.nodes), late.Round(time.Millisecond), len(all))
	}
	for _, l := range listeners {
		l.end()
	}
	return all
}

// medianAndMax returns the median and the maximum of one timing of the rotations.
func medianAndMax(all []rotation, part func(rotation) time.Duration) (median, longest time.Duration) {
	var sorted []time.Duration
	for _, r := range all {
		sorted = append(sorted, part(r))
	}
	slices.Sort(sorted)
	return sorted[len(sorted)/2], sorted[len(sorted)-1]
}
