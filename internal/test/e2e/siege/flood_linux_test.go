package siege

import (
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// BenchmarkJunkFlood sends junk packets to one of five agents, first as fast as one core can and then at a
// fixed rate. It compares how fast a killed agent is detected with and without the flood.
func BenchmarkJunkFlood(b *testing.B) {
	for range b.N {
		junkFlood(b)
	}
}

const (
	floodTime  = 20 * time.Second
	floodPace  = 20_000 // packets per second
	floodKills = 3      // several kills, because the time to the next probe varies by a second
)

func junkFlood(b *testing.B) {
	c := newCluster(b, 5)
	c.startAll()
	target, victim := c.nodes[1], c.nodes[4]

	var quiet, loud []time.Duration
	for range floodKills {
		quiet = append(quiet, c.measureDetection(victim))
	}
	b.Logf("quiet: a killed agent is found by all others after %s", quiet)

	flood := func(what string, pace int, during func()) cost {
		before, err := c.Counters(b.Context(), keeper, target)
		c.must(err)
		lostBefore, err := socketDrops(target.Gossip)
		c.must(err)
		m := c.markLogs()
		w := c.watch(target)
		f := startFlood(b, target.Gossip, pace)
		select {
		case <-time.After(floodTime):
		case <-b.Context().Done():
		}
		sent := f.sentCount.Load()
		costs := w.end()
		now, err := c.Counters(b.Context(), keeper, target)
		c.must(err)
		lost, err := socketDrops(target.Gossip)
		c.must(err)
		wrong := c.failures(m, nil)
		if during != nil {
			during()
		}
		f.end()
		dropped := now["drop_size"] + now["drop_door"] - before["drop_size"] - before["drop_door"]
		genuine := now["packets_received"] - before["packets_received"]
		seconds := costs.duration.Seconds()
		b.Logf("%s: %.0f datagrams/s sent, %.0f/s looked at and dropped, %.0f/s lost in the full socket, %.1f/s of members accepted; %s",
			what, float64(sent)/seconds, float64(dropped)/seconds, float64(lost-lostBefore)/seconds, float64(genuine)/seconds, costs)
		if len(wrong) > 0 {
			b.Errorf("%s: live agents were called failed: %q", what, wrong)
		}
		costs.check(b, what)
		b.ReportMetric(float64(sent)/seconds, what+"-sent/s")
		b.ReportMetric(float64(dropped)/seconds, what+"-dropped/s")
		b.ReportMetric(float64(genuine)/seconds, what+"-accepted/s")
		b.ReportMetric(float64(len(wrong)), what+"-false-failures")
		b.ReportMetric(costs.cores, what+"-cores")
		b.ReportMetric(float64(costs.memoryGrowth)/mib, what+"-MiB-grown")
		b.ReportMetric(float64(costs.logLines)/seconds, what+"-log-lines/s")
		b.ReportMetric(float64(costs.logBytes), what+"-log-bytes")
		return costs
	}

	flood("flood", 0, func() {
		for range floodKills {
			loud = append(loud, c.measureDetection(victim))
		}
	})
	b.Logf("flood: a killed agent is found by all others after %s", loud)
	c.must(c.AwaitAlive(b.Context(), keeper, c.nodes))
	flood(fmt.Sprintf("at-%d/s", floodPace), floodPace, nil)

	b.ReportMetric(median(quiet).Seconds(), "quiet-s-to-find")
	b.ReportMetric(median(loud).Seconds(), "flood-s-to-find")
	b.ReportMetric(median(loud).Seconds()/median(quiet).Seconds(), "times-quiet")
}

// batch is the number of equal-length packets that one system call sends with UDP segmentation. Sending
// single packets would be six times slower.
const batch = 32

// udpSegment is Linux's socket option UDP_SEGMENT.
const udpSegment = 103

// junkLength returns the packet length for batch n. Every other batch has a valid length, so that its packets
// reach the check of the encrypted header.
func junkLength(n uint64) int {
	if n%2 == 0 {
		return 64 * (1 + mathrand.IntN(19))
	}
	return 1 + mathrand.IntN(1400)
}

// flooder sends junk packets from one goroutine.
type flooder struct {
	sentCount    atomic.Uint64
	stop, doneCh chan struct{}
}

// startFlood starts a flood with pace packets per second. If pace is 0, it sends as fast as possible.
func startFlood(b *testing.B, to string, pace int) *flooder {
	b.Helper()
	conn, err := net.Dial("udp", to)
	if err != nil {
		b.Fatal(err)
	}
	raw, err := conn.(*net.UDPConn).SyscallConn()
	if err != nil {
		b.Fatal(err)
	}
	f := &flooder{stop: make(chan struct{}), doneCh: make(chan struct{})}
	go func() {
		defer close(f.doneCh)
		defer conn.Close()
		junk := make([]byte, batch*1400)
		rand.Read(junk)
		begun := time.Now()
		for n := uint64(0); ; n++ {
			select {
			case <-f.stop:
				return
			default:
			}
			length := junkLength(n)
			// Ignore errors, because the agent may be down briefly. The report compares sent and received
			// packets.
			_ = raw.Control(func(fd uintptr) {
				_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_UDP, udpSegment, length)
			})
			if _, err := conn.Write(junk[:batch*length]); err == nil {
				f.sentCount.Add(batch)
			}
			if pace > 0 {
				due := begun.Add(time.Duration(n*batch) * time.Second / time.Duration(pace))
				time.Sleep(time.Until(due))
			}
		}
	}()
	b.Cleanup(f.end)
	return f
}

// end stops the flood. It may be called more than once.
func (f *flooder) end() {
	select {
	case <-f.doneCh:
		return
	case f.stop <- struct{}{}:
		<-f.doneCh
	}
}
