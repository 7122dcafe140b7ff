package siege

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

const mib = 1 << 20

// usage is a snapshot of the CPU time and memory of a process.
type usage struct {
	sampledAt     time.Time
	cpu           time.Duration
	residentBytes int64 // resident memory in bytes
}

// usageOf reads the usage of a process from /proc.
func usageOf(pid int) (u usage, err error) {
	u.sampledAt = time.Now()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return u, err
	}
	// Skip the program name, which is in parentheses and may contain any character.
	_, rest, _ := strings.CutLast(string(stat), ")")
	fields := strings.Fields(rest)
	const user, system, pages = 11, 12, 21 // field indexes in proc_pid_stat(5), after the first two fields
	var ticks, resident int64
	for _, i := range []int{user, system} {
		n, err := strconv.ParseInt(fields[i], 10, 64)
		if err != nil {
			return u, err
		}
		ticks += n
	}
	if resident, err = strconv.ParseInt(fields[pages], 10, 64); err != nil {
		return u, err
	}
	const tick = time.Second / 100 // USER_HZ is 100 on all Linux ports of Go
	u.cpu, u.residentBytes = time.Duration(ticks)*tick, resident*int64(os.Getpagesize())
	return u, nil
}

// watch tracks the resource usage of an agent's network process.
type watch struct {
	b          *testing.B
	node       *lab.Node
	lab        *lab.Lab
	startUsage usage
	peakMemory int64 // peak resident memory in bytes
	log        int64 // size of the log at the start, in bytes
	lines      int
	stop       chan struct{}
	doneCh     chan struct{}
}

func (c *cluster) watch(node *lab.Node) *watch {
	c.b.Helper()
	w := &watch{b: c.b, node: node, lab: c.Lab, stop: make(chan struct{}), doneCh: make(chan struct{})}
	var err error
	w.startUsage, err = usageOf(node.NetworkPID())
	c.must(err)
	w.peakMemory = w.startUsage.residentBytes
	w.log, w.lines = w.logSize()
	go func() {
		defer close(w.doneCh)
		often := time.NewTicker(100 * time.Millisecond)
		defer often.Stop()
		for {
			select {
			case <-w.stop:
				return
			case <-often.C:
				if now, err := usageOf(node.NetworkPID()); err == nil {
					w.peakMemory = max(w.peakMemory, now.residentBytes)
				}
			}
		}
	}()
	return w
}

func (w *watch) logSize() (size int64, lines int) {
	content, err := os.ReadFile(w.lab.Log(w.node.Name))
	if err != nil {
		w.b.Error(err)
	}
	return int64(len(content)), bytes.Count(content, []byte("\n"))
}

// cost holds the resources that an agent used during a watch.
type cost struct {
	duration     time.Duration
	cores        float64
	memoryGrowth int64 // peak growth of resident memory, in bytes
	logBytes     int64
	logLines     int
}

// end stops the watch and returns the cost. Call it only once.
func (w *watch) end() cost {
	w.b.Helper()
	close(w.stop)
	<-w.doneCh
	now, err := usageOf(w.node.NetworkPID())
	if err != nil {
		w.b.Fatal(err)
	}
	size, lines := w.logSize()
	took := now.sampledAt.Sub(w.startUsage.sampledAt)
	return cost{
		duration:     took,
		cores:        (now.cpu - w.startUsage.cpu).Seconds() / took.Seconds(),
		memoryGrowth: max(w.peakMemory, now.residentBytes) - w.startUsage.residentBytes,
		logBytes:     size - w.log,
		logLines:     lines - w.lines,
	}
}

func (c cost) String() string {
	return fmt.Sprintf("%.2f cores, memory +%.1f MiB, %d log lines with %d bytes, in %.0f s",
		c.cores, float64(c.memoryGrowth)/mib, c.logLines, c.logBytes, c.duration.Seconds())
}

// check verifies the limits on memory growth and log rate, which do not depend on the machine.
func (c cost) check(b *testing.B, what string) {
	b.Helper()
	if c.memoryGrowth >= 32*mib {
		b.Errorf("%s: memory grew by %.1f MiB, want less than 32", what, float64(c.memoryGrowth)/mib)
	}
	if most := int(10 * c.duration.Seconds()); c.logLines > most {
		b.Errorf("%s: %d log lines, want at most 10 a second", what, c.logLines)
	}
}

// socketDrops returns the number of packets that the kernel has dropped because the buffer of a local IPv4
// UDP socket was full.
func socketDrops(addr string) (uint64, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return 0, err
	}
	table, err := os.ReadFile("/proc/net/udp")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		if len(fields) > 2 && strings.HasSuffix(fields[1], fmt.Sprintf(":%04X", at.Port())) {
			return strconv.ParseUint(fields[len(fields)-1], 10, 64)
		}
	}
	return 0, fmt.Errorf("no socket at %s", addr)
}
