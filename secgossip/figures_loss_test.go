package secgossip

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// TestLossFigures prints the table of `make figures` for lone events. A series of events would hide slow deliveries,
// because each event reveals the loss of the previous event. Bytes are per host, and exclude the idle traffic.
func TestLossFigures(t *testing.T) {
	if !*figures {
		t.Skip("takes minutes: -figures")
	}
	out := t.Output()
	fmt.Fprintln(out, "| hosts | loss | events | median | p99 | maximum | idle | a lone event | at 20 events/s |")
	fmt.Fprintln(out, "| --- | --- | --- | --- | --- | --- | --- | --- | --- |")
	for _, f := range []deliveryStats{
		{nodes: 6, events: 20},
		{nodes: 6, events: 300, loss: 0.2},
		{nodes: 30, events: 10},
		{nodes: 30, events: 100, loss: 0.2},
	} {
		if f.nodes > *maxFigureNodes {
			break
		}
		inBubble(t, func(t *testing.T, c *cluster) {
			far := startFarCluster(c, f.nodes)
			c.net.SetDelay(100*time.Millisecond, 150*time.Millisecond)
			c.net.SetLossRate(f.loss)
			c.net.SetStreamLossRate(f.loss)
			c.waitUntilIdle()
			const idleTime = 10 * time.Minute
			_, idle := c.measureTraffic(func() { time.Sleep(idleTime) })
			idle /= idleTime.Seconds()
			measureExtraBytes := func(during func()) float64 {
				begin := time.Now()
				_, bytes := c.measureTraffic(during)
				return bytes - idle*time.Since(begin).Seconds()
			}

			const seriesLength = 200
			lone := measureExtraBytes(func() { f.latencies = far.timeLoneEvents(f.events) })
			series := measureExtraBytes(func() { far.fireSeries(seriesLength, time.Second/20) })
			fmt.Fprintf(out, "| %d | %.0f %% | %d | %v | %v | %v | %.0f B/s | %.0f B | %.0f B |\n",
				f.nodes, 100*f.loss, f.events, f.percentile(50), f.percentile(99), f.percentile(100),
				idle, lone/float64(f.events), series/seriesLength)
		})
	}
}

// timeLoneEvents fires events of 64 bytes, and returns the sorted times until the last host had each event.
func (f *farCluster) timeLoneEvents(count int) (times []time.Duration) {
	client := f.client("lone", "event:*")
	for i := range count {
		if err := client.fire(f.all[0], "lone", fmt.Sprintf("%064d", i)); err != nil {
			f.t.Fatal(err)
		}
		times = append(times, f.timeUntilAll(func(h *host) bool { return len(h.observations.receivedEvents()) == i+1 }))
		// Fast repairs end after a minute. The next event comes at a random time between two slow summaries.
		time.Sleep(65*time.Second + rand.N(10*time.Second))
	}
	slices.Sort(times)
	return times
}

// fireSeries fires events of 64 bytes at a steady rate.
func (f *farCluster) fireSeries(count int, interval time.Duration) {
	client := f.client("series", "event:*")
	for i := range count {
		if err := client.fire(f.all[0], "series", fmt.Sprintf("%064d", i)); err != nil {
			f.t.Fatal(err)
		}
		time.Sleep(interval)
	}
}
