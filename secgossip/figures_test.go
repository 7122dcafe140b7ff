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

	"github.com/secgossip/secgossip/secgossip/internal/rejoin"
)

var (
	figures        = flag.Bool("figures", false, "measure what a node costs in clusters of several sizes")
	maxFigureNodes = flag.Int("crowd", 500, "the most nodes that -figures has: a thousand need 15 GB")
)

// What is promised of events, in virtual time. The delays are those of crowd: what one
// machine computes in takes no time.
const (
	maxLatencyUnderLoad = 5 * time.Second // for 99 of 100 arrivals, at 100 a second
	maxLatencyIdle      = time.Second     // for one event
)

// deliveryStats is what became of some events, on all nodes together.
type deliveryStats struct {
	nodes, events int
	loss          float64
	missed        int
	duplicates    int
	unordered     int // nodes that got them out of order
	latencies     []time.Duration
}

// timingObserver is an Observer that writes down which events came, and when.
type timingObserver struct {
	noObserver
	mu    sync.Mutex
	names []string
	times []time.Time
}

func (h *timingObserver) UserEvent(e Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.names, h.times = append(h.names, string(e.Payload)), append(h.times, time.Now())
}

// startTimedCluster is a cluster at rest that only hears events. Packets take 1 to 50 ms.
func startTimedCluster(c *cluster, size int, loss float64) (first *host, ears []*timingObserver) {
	c.net.Delay(time.Millisecond, 50*time.Millisecond)
	var joining sync.WaitGroup
	for i := range size {
		h, ear := c.host(fmt.Sprintf("n%d", i)), new(timingObserver)
		h.settings = func(config *Config) { config.Observer = ear }
		ears = append(ears, ear)
		if h.start(); i == 0 {
			first = h
			continue
		}
		// Several at a time: each verifies a whole roster.
		joining.Go(func() { h.join(first) })
		if i%8 == 0 {
			joining.Wait()
		}
	}
	joining.Wait()
	time.Sleep(rejoin.FreshFor + 5*time.Second) // until then nodes ask each other for being new
	c.net.Loss(loss)
	return first, ears
}

// countEvents counts events in a cluster of its own.
func countEvents(t *testing.T, f deliveryStats, interval time.Duration) deliveryStats {
	inBubble(t, func(t *testing.T, c *cluster) {
		first, ears := startTimedCluster(c, f.nodes, f.loss)
		f.measure(c, first, ears, interval)
	})
	return f
}

// measure fires events of 64 bytes at one node, one each interval, and has every node
// count what it got when all had time to arrive.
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
		f.missed += f.events - len(heard)
		if !slices.IsSorted(ear.names) {
			f.unordered++
		}
		ear.mu.Unlock()
	}
	slices.Sort(f.latencies)
}

// check complains if anything was missed, came twice or out of order, or if one arrival
// in a hundred took longer than it may.
func (f deliveryStats) check(t *testing.T, most time.Duration) {
	t.Helper()
	if f.missed > 0 || f.duplicates > 0 || f.unordered > 0 {
		t.Errorf("%d nodes: %d missed, %d doubled, on %d nodes out of order", f.nodes, f.missed, f.duplicates, f.unordered)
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

// 100 events a second reach every node once and in order, also when one datagram in ten
// is lost and all are reordered.
func TestEventsAtARateReachEverybodyOnceInOrder(t *testing.T) {
	long(t)
	countEvents(t, deliveryStats{nodes: 3, events: 300, loss: 0.1}, 10*time.Millisecond).check(t, maxLatencyUnderLoad)
}

func TestEventsAtARateReachThirtyNodesOnceInOrder(t *testing.T) {
	long(t)
	countEvents(t, deliveryStats{nodes: 30, events: 30, loss: 0.1}, 10*time.Millisecond).check(t, maxLatencyUnderLoad)
}

// What `make figures` shows: a row for each size of a cluster, as soon as it is there. Packets,
// bytes and memory are those of one node.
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

			const quiet = time.Minute
			packets, bytes = c.measureTraffic(func() { time.Sleep(quiet) })
			packets, bytes = packets/quiet.Seconds(), bytes/quiet.Seconds()

			begin := time.Now()
			all, _ := c.measureTraffic(func() { f.measure(c, first, ears, time.Second) })
			each = (all - packets*time.Since(begin).Seconds()) / float64(f.events)
			rotation = c.timeRotation(first)
		})
		f.check(t, maxLatencyIdle)
		fmt.Fprintf(t.Output(), row, nodes, fmt.Sprintf("%.1f", packets), fmt.Sprintf("%.0f", bytes),
			fmt.Sprintf("%.1f MiB", memory/(1<<20)), fmt.Sprintf("%.1f", each), f.percentile(50), f.percentile(99), rotation)
	}
}

// timeRotation rotates the key and returns how long it takes until the keeper knows that all nodes
// seal with the new one.
func (c *cluster) timeRotation(keeper *host) (took time.Duration) {
	c.t.Helper()
	begin := time.Now()
	rotation := must(keeper.node.Rotate(c.t.Context(), func(p Progress) {
		if p.Step == StepUsing {
			took = time.Since(begin).Round(time.Millisecond)
		}
	}))(c.t)
	if rotation.Using != len(c.hosts) {
		c.t.Errorf("%d of %d nodes use the new key", rotation.Using, len(c.hosts))
	}
	return took
}

// measureTraffic returns what a node sends on average while something happens: datagrams, and bytes
// in them and in streams.
func (c *cluster) measureTraffic(during func()) (datagrams, bytes float64) {
	before := c.net.Traffic()
	during()
	after := c.net.Traffic()
	nodes := float64(len(c.hosts))
	return float64(after.Datagrams-before.Datagrams) / nodes, float64(after.Bytes-before.Bytes) / nodes
}

// waitUntilIdle waits until each node has met all others, of which it probes one a second, and until they
// have told each other of all that joined: until they send no less than before.
func (c *cluster) waitUntilIdle() {
	time.Sleep(time.Duration(len(c.hosts)) * time.Second)
	const step = 30 * time.Second // a node checks a path no more often
	for before := math.Inf(1); ; {
		_, bytes := c.measureTraffic(func() { time.Sleep(step) })
		if bytes > 0.95*before {
			return
		}
		before = bytes
	}
}

// memoryInUse is the memory of this process that holds something.
func memoryInUse() float64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc + m.StackInuse)
}
