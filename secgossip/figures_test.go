package secgossip

import (
	"flag"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/epochs"
	"github.com/secgossip/secgossip/secgossip/internal/members"
)

var (
	figures        = flag.Bool("figures", false, "measure what a node costs in clusters of several sizes")
	maxFigureNodes = flag.Int("crowd", 500, "the most nodes that -figures has: a thousand need 15 GB")
)

// These are the promised latencies of events, in virtual time. They include the network delays of
// startTimedCluster, but no CPU time.
const (
	maxLatencyUnderLoad = 5 * time.Second // 99th percentile at 100 events per second
	maxLatencyIdle      = time.Second     // 99th percentile for single events
)

// deliveryStats holds the parameters and results of a delivery measurement, summed over all nodes.
type deliveryStats struct {
	nodes, events  int
	loss           float64
	missedCount    int
	duplicates     int
	unorderedCount int // number of nodes that received events out of order
	latencies      []time.Duration
}

// timingObserver is an Observer that records the payload and arrival time of each event.
type timingObserver struct {
	Callbacks
	mu    sync.Mutex
	names []string
	times []time.Time
}

func (h *timingObserver) UserEvent(e Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.names, h.times = append(h.names, string(e.Payload)), append(h.times, time.Now())
}

// startTimedCluster starts an idle cluster with a timingObserver on each node. Packets take 1 to 50 ms.
func startTimedCluster(c *cluster, size int, loss float64) (first *host, ears []*timingObserver) {
	c.net.SetDelay(time.Millisecond, 50*time.Millisecond)
	var joining sync.WaitGroup
	for i := range size {
		h, ear := c.host(fmt.Sprintf("n%d", i)), new(timingObserver)
		h.settings = func(config *Config) { config.Observer = ear }
		ears = append(ears, ear)
		h.start()
		if i == 0 {
			first = h
			continue
		}
		// Join in groups of eight, because each join verifies a whole roster.
		joining.Go(func() { h.join(first) })
		if i%8 == 0 {
			joining.Wait()
		}
	}
	joining.Wait()
	time.Sleep(members.StartupSyncPeriod + 5*time.Second) // until new nodes stop their frequent syncs
	c.net.SetLossRate(loss)
	return first, ears
}

// countEvents measures the delivery of events in a new cluster.
func countEvents(t *testing.T, f deliveryStats, interval time.Duration) deliveryStats {
	inBubble(t, func(t *testing.T, c *cluster) {
		first, ears := startTimedCluster(c, f.nodes, f.loss)
		f.measure(c, first, ears, interval)
	})
	return f
}

// measure fires a 64-byte event at one node every interval. It waits for the events to arrive, and then
// collects the results of all nodes.
func (f *deliveryStats) measure(c *cluster, first *host, ears []*timingObserver, interval time.Duration) {
	client := c.client("memo", "event:*")
	fired := make(map[string]time.Time)
	for i := range f.events {
		payload := fmt.Sprintf("%064d", i)
		fired[payload] = time.Now()
		if err := client.fire(first, "tick", payload); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(interval)
	}
	time.Sleep(2 * maxLatencyUnderLoad)
	for _, ear := range ears {
		ear.mu.Lock()
		heard := make(map[string]bool)
		for i, name := range ear.names {
			if heard[name] {
				f.duplicates++
			}
			heard[name] = true
			f.latencies = append(f.latencies, ear.times[i].Sub(fired[name]))
		}
		f.missedCount += f.events - len(heard)
		if !slices.IsSorted(ear.names) {
			f.unorderedCount++
		}
		ear.mu.Unlock()
	}
	slices.Sort(f.latencies)
}

// checkDelivery fails the test if an event was missed, duplicated or reordered, or if the 99th percentile of the
// latency reaches most.
func (f deliveryStats) checkDelivery(t *testing.T, most time.Duration) {
	t.Helper()
	if f.missedCount > 0 || f.duplicates > 0 || f.unorderedCount > 0 {
		t.Errorf("%d nodes: %d missed, %d doubled, on %d nodes out of order", f.nodes, f.missedCount, f.duplicates, f.unorderedCount)
	}
	if p99 := f.percentile(99); p99 >= most {
		t.Errorf("%d nodes: 99 of 100 within %v, want less than %v", f.nodes, p99, most)
	}
}

func (f deliveryStats) percentile(p int) time.Duration {
	if len(f.latencies) == 0 {
		return 0
	}
	return f.latencies[(len(f.latencies)-1)*p/100].Round(time.Millisecond)
}

// At 100 events per second, every node gets each event once and in order, even with 10 % packet loss and
// reordering.
func TestEventsAtARateReachEverybodyOnceInOrder(t *testing.T) {
	skipIfShort(t)
	countEvents(t, deliveryStats{nodes: 3, events: 300, loss: 0.1}, 10*time.Millisecond).checkDelivery(t, maxLatencyUnderLoad)
}

func TestEventsAtARateReachThirtyNodesOnceInOrder(t *testing.T) {
	skipIfShort(t)
	countEvents(t, deliveryStats{nodes: 30, events: 30, loss: 0.1}, 10*time.Millisecond).checkDelivery(t, maxLatencyUnderLoad)
}

// TestFigures prints the table of `make figures`, with one row for each cluster size. Packets, bytes and
// memory are per node.
func TestFigures(t *testing.T) {
	if !*figures {
		t.Skip("takes minutes: -figures")
	}
	const row = "| %5v | %14v | %12v | %7v | %13v | %14v | %6v | %8v |\n"
	fmt.Fprintf(t.Output(), row, "nodes", "idle packets/s", "idle bytes/s", "memory", "packets/event", "event, median", "p99", "rotation")
	fmt.Fprintf(t.Output(), row, "---", "---", "---", "---", "---", "---", "---", "---")
	for _, nodes := range []int{3, 10, 30, 100, 300, 500, 1000} {
		if nodes > *maxFigureNodes {
			break
		}
		f := deliveryStats{nodes: nodes, events: 50}
		var memory, packets, bytes, each float64
		var rotation time.Duration
		inBubble(t, func(t *testing.T, c *cluster) {
			before := memoryInUse()
			first, ears := startTimedCluster(c, nodes, 0)
			c.waitUntilIdle()
			memory = (memoryInUse() - before) / float64(nodes)

			const quiet = 3 * time.Minute // 100 nodes run a push/pull only every 90 s
			packets, bytes = c.measureTraffic(func() { time.Sleep(quiet) })
			packets, bytes = packets/quiet.Seconds(), bytes/quiet.Seconds()

			begin := time.Now()
			all, _ := c.measureTraffic(func() { f.measure(c, first, ears, time.Second) })
			each = (all - packets*time.Since(begin).Seconds()) / float64(f.events)
			rotation = c.timeRotation(first)
		})
		f.checkDelivery(t, maxLatencyIdle)
		fmt.Fprintf(t.Output(), row, nodes, fmt.Sprintf("%.1f", packets), fmt.Sprintf("%.0f", bytes),
			fmt.Sprintf("%.1f MiB", memory/(1<<20)), fmt.Sprintf("%.1f", each), f.percentile(50), f.percentile(99), rotation)
	}
}

// timeRotation rotates the key, and returns the time until the keeper knows that all nodes use the new key.
func (c *cluster) timeRotation(keeper *host) (took time.Duration) {
	c.t.Helper()
	begin := time.Now()
	rotation := must(keeper.node.Rotate(c.t.Context(), func(p Progress) {
		if p.Step == epochs.StepUsing {
			took = time.Since(begin).Round(time.Millisecond)
		}
	}))(c.t)
	if rotation.Using != len(c.hosts) {
		c.t.Errorf("%d of %d nodes use the new key", rotation.Using, len(c.hosts))
	}
	return took
}

// measureTraffic returns the average number of datagrams and bytes that a node sends during a function. The
// bytes include streams.
func (c *cluster) measureTraffic(during func()) (datagrams, bytes float64) {
	before := c.net.Traffic()
	during()
	after := c.net.Traffic()
	nodes := float64(len(c.hosts))
	return float64(after.Datagrams-before.Datagrams) / nodes, float64(after.Bytes-before.Bytes) / nodes
}

// waitUntilIdle waits until each node has probed all others, at one probe per second, and until the traffic
// has stopped falling.
func (c *cluster) waitUntilIdle() {
	time.Sleep(time.Duration(len(c.hosts)) * time.Second)
	const step = 30 * time.Second // the minimum interval of path checks
	for before := math.Inf(1); ; {
		_, bytes := c.measureTraffic(func() { time.Sleep(step) })
		if bytes > 0.95*before {
			return
		}
		before = bytes
	}
}

// memoryInUse returns the live heap and stack memory of this process, in bytes.
func memoryInUse() float64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc + m.StackInuse)
}
