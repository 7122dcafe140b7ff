package secgossip

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"
)

// If hosts have names of equal length, their messages have equal lengths too. Without keepQueueFilled in package
// members, memberlist's queue then replaces the unsent message of a host with the message of another host.

// startEqualHosts starts 20 hosts whose names have the same length.
func (c *cluster) startEqualHosts() []*host {
	c.net.SetDelay(10*time.Millisecond, 15*time.Millisecond)
	all := []*host{c.host("web-00").start()}
	for len(all) < 20 {
		all = append(all, c.host(fmt.Sprintf("web-%02d", len(all))).start().join(all[0]))
	}
	time.Sleep(20 * time.Second)
	return all
}

// runOnAll calls f for each host within 100 ms, and waits for all calls.
func runOnAll(hosts []*host, f func(*host)) {
	var calls sync.WaitGroup
	for _, h := range hosts {
		calls.Go(func() {
			time.Sleep(rand.N(100 * time.Millisecond))
			f(h)
		})
	}
	calls.Wait()
}

func TestTagsThatAllHostsChangeAtOnceReachAllHosts(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startEqualHosts()
		for _, want := range []string{"v1", "v2", "v3"} {
			start := time.Now()
			runOnAll(all, func(h *host) { h.node.SetTags(map[string]string{"version": want}) })
			if took := time.Since(start); took > 4*time.Second {
				t.Errorf("the change to %s took %v, want no timeout", want, took)
			}
			time.Sleep(10 * time.Second)
			for _, subject := range all {
				lagging := slices.DeleteFunc(slices.Clone(all), func(h *host) bool {
					m, _ := h.node.Member(subject.name)
					return m.Tags["version"] == want
				})
				if len(lagging) > 0 {
					t.Errorf("%d hosts lack the tag %s of %s, want none", len(lagging), want, subject.name)
				}
			}
		}
	})
}

func TestHostsThatStopAtOnceAreNotReportedAsFailed(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startEqualHosts()
		observer, stopping := all[0], all[12:]
		// A message that the queue has lost makes it likely that the next message of that host is lost too.
		runOnAll(all, func(h *host) { h.node.SetTags(map[string]string{"version": "v1"}) })
		time.Sleep(2*time.Minute + rand.N(time.Second))
		runOnAll(stopping, func(h *host) {
			if err := h.node.LeaveToReturn(); err != nil {
				t.Error(err)
			}
			h.stop()
		})
		time.Sleep(15 * time.Second)
		if got := observer.failures(); got != "" {
			t.Errorf("%s got the events %q, want no failure", observer.name, got)
		}
	})
}
