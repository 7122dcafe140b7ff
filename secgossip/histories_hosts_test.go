package secgossip

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// historyHost is a host into which a history injects faults.
type historyHost struct {
	*host
	run               *run // the current run of the node
	handlers          *handlers
	disk              *smallDisk // nil if the test may not mount a file system
	isDiskFull        bool
	clockOffset       atomic.Int64 // how far the clock is ahead, in nanoseconds
	clockCorrectSince time.Time    // since when the clock has been within tolerance; zero means always

	joinedAt          atomic.Pointer[time.Time] // when the host joined; nil if it has not
	isEvictionOrdered atomic.Bool               // a keeper has received the order to evict the host
	isEvicted         atomic.Bool               // a keeper has confirmed the eviction
}

// newHost creates a host whose files are on its own small disk.
func (h *history) newHost(name string, roles ...pki.Role) *historyHost {
	m := new(historyHost)
	h.c.folder = func() string {
		disk, err := newSmallDisk(h.c.t)
		if err != nil {
			return h.c.t.TempDir()
		}
		m.disk = disk
		return disk.folder
	}
	m.host = h.c.host(name, roles...)
	m.handlers = newHandlers(m)
	m.settings = func(c *Config) {
		m.run = &run{host: m}
		runs.Store(m.state, m.run)
		c.Observer, c.Acknowledged = m.handlers.observe(m.run), true
		c.maxPayloads = historyMaxPayloads
		c.RotateEvery = 12 * time.Hour
		c.now = func() time.Time { return skewedNow(time.Duration(m.clockOffset.Load())) }
	}
	return m
}

// skewedNow returns the result of time.Now on a host whose clock is ahead. The result has a correct monotonic
// reading, as on a real host. It is built with unsafe, because time.Now has no monotonic reading in a bubble,
// and package time cannot add one.
func skewedNow(ahead time.Duration) time.Time {
	const (
		hasMonotonic = 1 << 63 // see the fields of time.Time
		secondsShift = 30
	)
	now := time.Now()
	wrong := now.Add(ahead)
	fields := (*struct {
		wall uint64
		ext  int64
	})(unsafe.Pointer(&wrong))
	since1885 := wrong.Unix() - time.Date(1885, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
	fields.wall, fields.ext = hasMonotonic|uint64(since1885)<<secondsShift|uint64(wrong.Nanosecond()), now.UnixNano()
	return wrong
}

func (m *historyHost) noteJoin() {
	now := time.Now()
	m.joinedAt.Store(&now)
}

// run is one run of a node. After the simulated kill the node keeps running until it is closed, but its
// effects are discarded.
type run struct {
	host *historyHost

	mu        sync.Mutex
	files     int               // number of file writes until the kill; 0 means no limit
	image     map[string][]byte // content of the state folder at the time of the kill
	wasKilled bool
}

// runs maps each state folder to the current run of its node.
var runs sync.Map

// noteWrite is called for every written file, and kills a run that reaches its write limit.
func noteWrite(path string) {
	r, ok := runs.Load(filepath.Dir(path))
	if !ok {
		return
	}
	run := r.(*run)
	run.mu.Lock()
	defer run.mu.Unlock()
	if run.files > 0 {
		if run.files--; run.files == 0 {
			run.killLocked()
		}
	}
}

func (r *run) isKilled() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.wasKilled
}

// killLocked disconnects the node from the network and its handlers, and takes a snapshot of its state
// folder.
func (r *run) killLocked() {
	if r.wasKilled {
		return
	}
	r.wasKilled = true
	r.host.c.net.Host(r.host.addr.Addr()).Kill()
	r.image = make(map[string][]byte)
	names, _ := filepath.Glob(filepath.Join(r.host.state, "*"))
	// The node may be writing an event to the log and then to the journal. Read them in reverse order, so
	// that the snapshot never has only the journal entry.
	slices.SortStableFunc(names, func(a, b string) int { return writeOrder(b) - writeOrder(a) })
	for _, name := range names {
		if content, err := os.ReadFile(name); err == nil { // a temporary file may be gone
			r.image[name] = content
		}
	}
}

func writeOrder(path string) int {
	switch name := filepath.Base(path); {
	case name == persist.JournalFile:
		return 2
	case strings.HasPrefix(name, "events-"):
		return 1
	}
	return 0
}

// killAfter arranges to kill the node after it has written this number of further files.
func (m *historyHost) killAfter(files int) {
	if m.node != nil {
		m.run.mu.Lock()
		defer m.run.mu.Unlock()
		m.run.files = files
	}
}

// kill kills the node unless it is already killed, and restores its state folder to the time of the kill.
func (m *historyHost) kill() {
	if m.node == nil {
		return
	}
	m.run.mu.Lock()
	m.run.killLocked()
	m.run.mu.Unlock()
	m.stop()
	if m.isDiskFull {
		m.must(m.disk.clear())
		defer func() { m.must(m.disk.fill(0)) }()
	}
	names, _ := filepath.Glob(filepath.Join(m.state, "*"))
	for _, name := range names {
		m.must(os.Remove(name))
	}
	for name, content := range m.run.image {
		m.must(os.WriteFile(name, content, 0o600))
	}
}

func (m *historyHost) must(err error) {
	m.c.t.Helper()
	if err != nil {
		m.c.t.Fatal(err)
	}
}

func (m *historyHost) tryStart() error {
	err := m.host.tryStart()
	if err == nil {
		m.handlers.connect(m.node)
	}
	return err
}

// start starts a host that is down. Like systemd, it retries every second.
func (h *history) start(m *historyHost) {
	if m.node == nil && m.tryStart() != nil {
		h.addBackground(time.Since(h.begin)+time.Second, func() { h.start(m) })
	}
}

func (m *historyHost) fillDisk(pages int) {
	if m.disk != nil {
		m.isDiskFull = true
		m.must(m.disk.fill(pages))
	}
}

func (m *historyHost) clearDisk() {
	if m.disk != nil {
		m.isDiskFull = false
		m.must(m.disk.clear())
	}
}

func (m *historyHost) setClock(ahead time.Duration) {
	before := time.Duration(m.clockOffset.Swap(int64(ahead)))
	if max(before.Abs(), ahead.Abs()) > pki.Tolerance {
		m.clockCorrectSince = time.Now()
	}
}
