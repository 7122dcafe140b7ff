package secgossip

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// healingTime is the promise of docs/guides/networks.md for up to 8 hosts in a good network.
const healingTime = 10 * time.Second

// timeHealing cuts a host off while the keeper changes its tags and a value. It returns the time from the end of the
// outage until all hosts have both changes and list each other as alive.
func (c *cluster) timeHealing(keeper, h *host, outage time.Duration) time.Duration {
	text := fmt.Sprint(time.Now().Unix())
	c.isolate(h)
	ended := time.After(outage)
	if err := keeper.node.SetTags(map[string]string{"v": text}); err != nil {
		c.t.Fatal(err)
	}
	c.client("ci", "event:*").setValue(keeper, "deploy", text)
	<-ended
	c.net.Heal()
	isOld := func(m Member) bool {
		return m.Status != StatusAlive || m.Name == string(keeper.name) && m.Tags["v"] != text
	}
	begin := time.Now()
	for _, h := range c.hosts {
		for time.Since(begin) < 5*time.Minute {
			if v, _ := h.node.Value("deploy"); string(v.Text) == text && !slices.ContainsFunc(h.node.Members(), isOld) {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	return time.Since(begin)
}

// The outages are too short for a failure, so no host has a reason to rejoin.
func TestLostGossipIsReplacedWithinTheHealingTime(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		keeper, _ := startTimedCluster(c, 5, 0)
		for i := range 4 {
			h := c.hosts[fmt.Sprint("n", 1+i)]
			if took := c.timeHealing(keeper, h, 1500*time.Millisecond); took > healingTime {
				t.Errorf("%s has healed after %v, want at most %v", h.name, took, healingTime)
			}
		}
	})
}

func TestHealingFigures(t *testing.T) {
	if !*figures {
		t.Skip("takes a minute: -figures")
	}
	inBubble(t, func(t *testing.T, c *cluster) {
		var keeper *host
		_, start := c.measureTraffic(func() {
			keeper, _ = startTimedCluster(c, 100, 0)
			time.Sleep(time.Minute)
		})
		c.waitUntilIdle()
		packets, idle := c.measureTraffic(func() { time.Sleep(3 * time.Minute) })
		t.Logf("each of 100 nodes sends %.0f bytes in a cold start, and then %.0f bytes and %.1f packets per second",
			start, idle/180, packets/180)
		for i, seconds := range []time.Duration{2, 2, 5, 5, 25, 70} {
			outage := seconds * time.Second
			t.Logf("an outage of %v heals in %v", outage, c.timeHealing(keeper, c.hosts[fmt.Sprint("n", 1+i)], outage))
		}
	})
}
