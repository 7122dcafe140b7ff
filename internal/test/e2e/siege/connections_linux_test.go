package siege

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// BenchmarkConnections holds thousands of connections to an agent with a limit of 1,024 open files, and
// reopens each closed connection. Meanwhile a client's calls, a join and a handler run must succeed.
func BenchmarkConnections(b *testing.B) {
	for range b.N {
		holdConnections(b)
	}
}

const (
	agentFiles      = 1024
	connectionsEach = 5000 // connections to each of the gossip and RPC ports
	holdTime        = 20 * time.Second
	// reconnectAfter is the pause before a closed connection is reopened. Without it, the benchmark would
	// measure how fast this host opens connections.
	reconnectAfter  = time.Second
	sourceAddresses = 250 // number of loopback addresses that the connections come from
	// recordScript is a handler that appends its payload to a file.
	recordScript = "#!/bin/sh\ncat >> %s\necho >> %[1]s\n"
)

func holdConnections(b *testing.B) {
	each := min(connectionsEach, (openFileLimit(b)-500)/2)
	if each < connectionsEach {
		b.Logf("this process may not open enough files: %d connections to each port, not %d", each, connectionsEach)
	}
	c := newCluster(b, 3)
	others, newcomer := c.nodes[:2], c.nodes[2]
	c.nodes = others
	target := others[0]
	target.Prefix = []string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, agentFiles), "sh"}
	output := c.Output(target.Name)
	c.must(c.Handlers.Create(output))
	c.must(c.WriteProgram("tell.sh", fmt.Sprintf(recordScript, output)))
	target.Flags = append(target.Flags, "--event-handler", "user="+c.Program("tell.sh"), "--handler-writable", output)
	c.startAll()
	newcomer.Flags = append(newcomer.Flags, "--join", target.Gossip)

	honest := legitimateTraffic{c: c, target: target, newcomer: newcomer, output: output}
	b.Logf("quiet: %s", honest.call(b, "quiet"))

	w := c.watch(target)
	s := startConnectionFlood(b, each, target)
	time.Sleep(3 * time.Second) // let the flood build up first
	files := openFiles(target.NetworkPID())
	report := honest.runAll(b)
	select {
	case <-time.After(holdTime - time.Since(w.startUsage.sampledAt)):
	case <-b.Context().Done():
	}
	files = max(files, openFiles(target.NetworkPID()))
	costs := w.end()
	s.end()
	b.Logf("%d connections to each port, %.0f/s opened, %.0f/s failed to open, %d open at most; the agent had %d files open; %s",
		each, float64(s.dialCount.Load())/costs.duration.Seconds(), float64(s.failedDials.Load())/costs.duration.Seconds(), s.peakCount.Load(), files, costs)
	b.Logf("attacked: %s", report)
	costs.check(b, "attacked")
	b.ReportMetric(costs.cores, "cores")
	b.ReportMetric(float64(costs.memoryGrowth)/mib, "MiB-grown")
	b.ReportMetric(float64(costs.logLines), "log-lines")
	b.ReportMetric(float64(files), "files")
	b.ReportMetric(float64(s.dialCount.Load())/costs.duration.Seconds(), "opened/s")
}

// openFileLimit returns the open file limit of this process. Go raises it to the maximum at startup, but
// child processes get the original limit.
func openFileLimit(b *testing.B) int {
	b.Helper()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		b.Fatal(err)
	}
	return int(min(limit.Cur, 1<<20))
}

// openFiles returns the number of open files of a process. It returns 0 if they are not visible, which for an
// agent requires root.
func openFiles(pid int) int {
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return 0
	}
	return len(entries)
}

// legitimateTraffic runs the operations that must succeed during a flood. A failed operation fails the
// benchmark, but does not stop it.
type legitimateTraffic struct {
	c        *cluster
	target   *lab.Node
	newcomer *lab.Node
	output   string
}

// runAll runs all operations and returns their timings as text.
func (h legitimateTraffic) runAll(b *testing.B) string {
	return strings.Join([]string{h.call(b, "attacked"), h.join(b), h.event(b)}, "; ")
}

// call lists the target's members several times.
func (h legitimateTraffic) call(b *testing.B, when string) string {
	const calls = 5
	var took []time.Duration
	failed := 0
	for range calls {
		begun := time.Now()
		if _, err := h.c.Members(b.Context(), keeper, h.target); err != nil {
			failed++
			b.Errorf("%s: an honest client's call: %v", when, err)
			continue
		}
		took = append(took, time.Since(begun))
	}
	if len(took) > 0 {
		b.ReportMetric(float64(median(took).Milliseconds()), when+"-ms-call")
	}
	return fmt.Sprintf("%d of %d calls answered, after %s", calls-failed, calls, formatDurations(took))
}

func formatDurations(all []time.Duration) string {
	var texts []string
	for _, d := range all {
		texts = append(texts, d.Round(time.Millisecond).String())
	}
	return strings.Join(texts, ", ")
}

// join starts a new agent that joins through the target, and waits until it lists the target as alive.
func (h legitimateTraffic) join(b *testing.B) string {
	begun := time.Now()
	err := h.c.Start(b.Context(), h.newcomer)
	if err == nil {
		err = lab.Await(b.Context(), func(ctx context.Context) error {
			if err := lab.CheckRunning([]*lab.Node{h.newcomer}); err != nil {
				return err
			}
			members, err := h.c.Members(ctx, keeper, h.newcomer)
			if err == nil && !slices.Contains(members, lab.Member{Name: h.target.Name, Status: "alive"}) {
				err = fmt.Errorf("%s does not see %s alive: %v", h.newcomer.Name, h.target.Name, members)
			}
			return err
		})
	}
	if err != nil {
		b.Errorf("a join: %v; its log ends: %q", err, h.c.tail(h.newcomer, 2))
		return "no join"
	}
	took := time.Since(begun)
	b.ReportMetric(took.Seconds(), "s-join")
	return fmt.Sprintf("joined after %s", took.Round(time.Millisecond))
}

// event fires an event at another agent and waits for the target's handler. It avoids the target's RPC port,
// so that it tests gossip even if calls fail.
func (h legitimateTraffic) event(b *testing.B) string {
	payload := rand.Text()
	begun := time.Now()
	_, err := h.c.Ask(b.Context(), keeper, h.c.nodes[1], "event", "--no-wait", "deploy", payload)
	if err == nil {
		err = lab.Await(b.Context(), func(context.Context) error {
			lines, err := lab.ReadLines(h.output)
			if err == nil && !slices.Contains(lines, payload) {
				err = fmt.Errorf("the handler has written %q, want %q", lines, payload)
			}
			return err
		})
	}
	if err != nil {
		b.Errorf("a handler run: %v; the log of the target ends: %q", err, h.c.tail(h.target, 3))
		return "no handler run"
	}
	took := time.Since(begun)
	b.ReportMetric(float64(took.Milliseconds()), "ms-handler")
	return fmt.Sprintf("handler run done after %s", took.Round(time.Millisecond))
}

// connectionFlood holds unauthenticated connections open.
type connectionFlood struct {
	dialCount, failedDials atomic.Int64
	openCount, peakCount   atomic.Int64
	stop                   context.CancelFunc
	goroutines             sync.WaitGroup
}

// startConnectionFlood opens the given number of connections to each port of an agent.
func startConnectionFlood(b *testing.B, each int, target *lab.Node) *connectionFlood {
	ctx, stop := context.WithCancel(b.Context())
	s := &connectionFlood{stop: stop}
	for i := range each {
		// Legitimate clients use 127.0.0.1, and the flood uses addresses from 127.1.0.1.
		from := net.IPv4(127, 1, 0, byte(1+i%sourceAddresses))
		s.goroutines.Go(func() { s.hold(ctx, from, target.Gossip, gossipPayloads[i%len(gossipPayloads)]()) })
		s.goroutines.Go(func() { s.hold(ctx, from, target.RPC, rpcPayloads[i%len(rpcPayloads)]()) })
	}
	b.Cleanup(s.end)
	return s
}

// end closes all connections.
func (s *connectionFlood) end() {
	s.stop()
	s.goroutines.Wait()
}

// hold repeatedly opens a connection, sends words and waits for the agent to close it.
func (s *connectionFlood) hold(ctx context.Context, from net.IP, to string, words []byte) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: from}, Timeout: 5 * time.Second}
	for ctx.Err() == nil {
		conn, err := dialer.DialContext(ctx, "tcp", to)
		if err != nil {
			s.failedDials.Add(1)
		} else {
			s.dialCount.Add(1)
			if now := s.openCount.Add(1); now > s.peakCount.Load() {
				s.peakCount.Store(now) // racy, but accurate enough for a statistic
			}
			// The write may fail, because the agent may close the connection at once.
			_, _ = conn.Write(words)
			closed := context.AfterFunc(ctx, func() { conn.Close() })
			_, _ = conn.Read(make([]byte, 1))
			closed()
			conn.Close()
			s.openCount.Add(-1)
		}
		select {
		case <-time.After(reconnectAfter):
		case <-ctx.Done():
		}
	}
}

// claimedLength is the false length in the frame headers of the flood.
const claimedLength = 20_000_000

// The flood sends nothing, a truncated message, or a message with a false length.
var (
	gossipPayloads = []func() []byte{
		func() []byte { return nil },
		func() []byte { return randomBytes(16) }, // half a preamble
		func() []byte { return append(randomBytes(32), frame(1, claimedLength)...) },
	}
	rpcPayloads = []func() []byte{
		func() []byte { return nil },
		func() []byte { return hello(200)[:100] },
		func() []byte { return hello(1<<24 - 1)[:300] },
	}
)

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// frame returns a frame header with the given type and length.
func frame(kind byte, length uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{kind}, length)
}

// hello returns the start of a TLS handshake record of 16,000 bytes, which is close to the maximum. Its
// ClientHello declares the given length in its three-byte length field.
func hello(length int) []byte {
	head := []byte{22, 3, 1, 16_000 >> 8, 16_000 & 0xff, 1, byte(length >> 16), byte(length >> 8), byte(length)}
	return append(head, randomBytes(1000)...)
}
