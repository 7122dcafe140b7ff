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

// historyHost is a host that faults happen to.
type historyHost struct {
	*host
	run               *run // of its node
	handlers          *handlers
	disk              *smallDisk // nil where it takes rights that the test does not have
	isDiskFull        bool
	clockOffset       atomic.Int64 // what its clock shows too much
	clockCorrectSince time.Time    // since when its clock is not wrong by more than members tolerate; zero: always

	joined            atomic.Pointer[time.Time] // when it became a member; nil: it is none
	isEvictionOrdered atomic.Bool               // a keeper was told to evict it
	isEvicted         atomic.Bool               // and has said that it is
}

// newHost sets up a host whose files are on a small disk of its own.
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

// skewedNow is what time.Now returns on a host whose clock is ahead. What passes between two such times is right
// all the same: the runtime measures it by another clock, which nobody sets. In a bubble time.Now has no reading of
// that clock, and package time has no call to add one.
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
	m.joined.Store(&now)
}

// run is one run of a node until it is killed. What the node does after that, until the test has closed it, never
// happened.
type run struct {
	host *historyHost

	mu     sync.Mutex
	files  int               // how many more it writes before it is killed; 0: nobody counts
	image  map[string][]byte // the content of its folder when it was killed
	killed bool
}

// runs are all runs, by the folder of the node.
var runs sync.Map

// noteWrite hears of every file that is written.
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
	return r.killed
}

// killLocked cuts the node off from network and handlers, and copies its folder.
func (r *run) killLocked() {
	if r.killed {
		return
	}
	r.killed = true
	r.host.c.net.Host(r.host.addr.Addr()).Kill()
	r.image = make(map[string][]byte)
	names, _ := filepath.Glob(filepath.Join(r.host.state, "*"))
	// The node may be writing an event to these two files. The copy reads them in the reverse order: otherwise
	// it might have the second entry and not the first.
	slices.SortStableFunc(names, func(a, b string) int { return writeOrder(b) - writeOrder(a) })
	for _, name := range names {
		if content, err := os.ReadFile(name); err == nil { // or it was temporary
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

// killAfter has the node killed when it has written so many more files.
func (m *historyHost) killAfter(files int) {
	if m.node != nil {
		m.run.mu.Lock()
		defer m.run.mu.Unlock()
		m.run.files = files
	}
}

// kill kills the node, if it was not killed yet, and puts its folder back to that time.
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

// start starts a host that is down, as systemd does: every second until it runs.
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
