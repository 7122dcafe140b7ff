package secgossip

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/completion"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/values"
)

var deploySeeds = flag.Int("deploy-seeds", 1, "number of seeds for TestRandomDeploysReachEveryHost")

// deployTick is the step of virtual time after which the handlers of all hosts look for work.
const deployTick = 250 * time.Millisecond

// deployHost is a host with a simulated handler, which a completion.Tracker schedules as in an agent.
type deployHost struct {
	*host
	tracker    *completion.Tracker
	hasHandler bool
	failRate   float64
	isCutOff   bool

	run    *Value // the value that the handler works on
	runEnd time.Time
	disk   deployDisk
	copy   *deployDisk // a snapshot of the disk
}

// deployDisk is the part of a disk that a snapshot restores. Releases are numbered in the order of set.
type deployDisk struct {
	files                            map[string][]byte // state files; only in a snapshot
	records                          []completion.Record
	startedRelease, completedRelease int
}

// deployWorld takes random steps with six hosts. The first host is the only keeper.
type deployWorld struct {
	*cluster
	rng             *rand.Rand
	hosts           []*deployHost
	ci              *client
	acceptedRelease int      // the latest release that set has accepted
	requests        [][]byte // the accepted requests
	runs            int
}

func TestRandomDeploysReachEveryHost(t *testing.T) {
	skipIfShort(t)
	for seed := range uint64(*deploySeeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				w := &deployWorld{cluster: c, rng: rand.New(rand.NewPCG(seed, 38)), ci: c.client("ci", "event:deploy")}
				for range 6 {
					w.hosts = append(w.hosts, w.enroll())
				}
				for w.acceptedRelease < 100 && !t.Failed() {
					w.step()
				}
				w.stopKeeperFor(10 * time.Minute)
				for w.acceptedRelease < 200 && !t.Failed() {
					w.step()
				}
				w.checkEnd()
				t.Logf("%d releases, %d runs, %d hosts", w.acceptedRelease, w.runs, len(c.hosts))
			})
		})
	}
}

// enroll starts a new host, which has no handler yet.
func (w *deployWorld) enroll() *deployHost {
	h := &deployHost{host: w.host(fmt.Sprint("h", len(w.cluster.hosts)))}
	w.boot(h)
	return h
}

// boot starts an agent, which joins each running host, as retry-join would.
func (w *deployWorld) boot(h *deployHost) {
	h.start()
	h.tracker, h.run = new(completion.Tracker), nil
	h.tracker.Restore(h.disk.records)
	w.joinAny(h)
}

func (w *deployWorld) joinAny(h *deployHost) {
	for _, other := range w.hosts {
		if other != h && other.node != nil && !other.isCutOff && !h.isCutOff {
			_, _ = h.node.Join(w.t.Context(), []string{other.addr.String()}) // a later step joins again
			return
		}
	}
}

func (w *deployWorld) step() {
	h := w.hosts[w.rng.IntN(len(w.hosts))]
	switch action := w.rng.IntN(30); {
	case h.node == nil:
		w.boot(h)
	case h.isCutOff && action < 15:
		w.setCutOff(h, false)
	case action < 17:
		w.setRelease(h)
	case action == 17:
		h.crash()
	case action == 18:
		_ = h.node.LeaveToReturn() // no member may be reachable
		h.stop()
	case action == 19:
		w.setCutOff(h, true)
	case action == 20:
		h.copy = new(h.disk)
		h.copy.files = make(map[string][]byte)
		for _, name := range []string{values.File, members.RecordsFile} {
			if content, err := os.ReadFile(filepath.Join(h.state, name)); err == nil {
				h.copy.files[name] = content
			}
		}
	case action <= 22:
		w.restore(h, action == 21)
	case action == 23 && h != w.hosts[0] && w.isStoredElsewhere(h):
		_ = h.node.Leave()
		h.stop()
		w.hosts[slices.Index(w.hosts, h)] = w.enroll()
	case action == 24 && len(w.requests) > 0:
		// The result does not matter: the checks notice if an old request brings its release back.
		_, _ = h.node.SetValue(w.t.Context(), w.requests[max(0, len(w.requests)-1-w.rng.IntN(5))], w.ci.publicKey())
	case action == 25:
		_, _ = w.ci.trySet(h.host, "deploy", "", 0)
	default:
		h.hasHandler, h.failRate = true, []float64{0, 0, 0.3, 1}[w.rng.IntN(4)]
	}
	w.pass(time.Duration(w.rng.Int64N(int64(4 * time.Second))))
}

// setRelease sets the next release through a host. The client's clock is right, behind or ahead.
func (w *deployWorld) setRelease(at *deployHost) error {
	offset := time.Duration(w.rng.IntN(3)-1) * time.Minute
	request, err := w.ci.trySet(at.host, "deploy", strconv.Itoa(w.acceptedRelease+1), offset)
	if err == nil {
		w.acceptedRelease, w.requests = w.acceptedRelease+1, append(w.requests, request)
	} else if !errors.Is(err, ErrValueNotSet) {
		w.t.Errorf("release %d through %s: got %v, want success or ErrValueNotSet", w.acceptedRelease+1, at.name, err)
	}
	return err
}

func (w *deployWorld) setCutOff(h *deployHost, isCutOff bool) {
	h.isCutOff = isCutOff
	w.net.Heal()
	for _, a := range w.hosts {
		for _, b := range w.hosts {
			if a != b && (a.isCutOff || b.isCutOff) {
				w.net.Block(a.addr.Addr(), b.addr.Addr())
			} else {
				w.net.Unblock(a.addr.Addr(), b.addr.Addr())
			}
		}
	}
	if h.node != nil {
		w.joinAny(h)
	}
}

// isStoredElsewhere reports whether the keeper and h are in contact, and another such host stores the value of h. A
// value that only one host has is lost with its disk.
func (w *deployWorld) isStoredElsewhere(h *deployHost) bool {
	own, keeper := h.node.valueStore.Get("deploy"), w.hosts[0]
	if own == nil || h.isCutOff || keeper.node == nil || keeper.isCutOff {
		return false
	}
	return !slices.ContainsFunc(w.hosts, func(other *deployHost) bool {
		if other == h || other.node == nil || other.isCutOff {
			return false
		}
		theirs := other.node.valueStore.Get("deploy")
		return theirs == nil || theirs.Number < own.Number
	}) && len(h.node.members.Peers()) > 1
}

// restore restores a host from a backup, which contains no values, or from a snapshot of its disk.
func (w *deployWorld) restore(h *deployHost, isSnapshot bool) {
	if !w.isStoredElsewhere(h) || isSnapshot && h.copy == nil {
		return
	}
	h.crash()
	h.resetState()
	h.disk = deployDisk{startedRelease: h.disk.startedRelease}
	if isSnapshot {
		h.disk.records, h.disk.completedRelease = h.copy.records, h.copy.completedRelease
		for name, content := range h.copy.files {
			must(0, os.WriteFile(filepath.Join(h.state, name), content, 0o600))(w.t)
		}
	}
	w.boot(h)
	w.pass(2 * time.Second) // a host that is restored during a split may run an older value first
}

func (w *deployWorld) stopKeeperFor(duration time.Duration) {
	if keeper := w.hosts[0]; keeper.node != nil {
		keeper.crash()
	}
	for range 10 {
		if h := w.hosts[1+w.rng.IntN(5)]; h.node == nil {
			w.boot(h)
		} else if w.setRelease(h) == nil {
			w.t.Errorf("%s accepted a release while the only keeper is off", h.name)
		}
		w.pass(duration / 10)
	}
	w.boot(w.hosts[0])
}

// pass lets time pass while the handlers work.
func (w *deployWorld) pass(duration time.Duration) {
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(deployTick) {
		for _, h := range w.hosts {
			if h.node != nil && h.hasHandler {
				w.work(h)
			}
		}
	}
}

// work ends the run of a host if its time is over, and starts the next run if that is due.
func (w *deployWorld) work(h *deployHost) {
	identify := func(v Value) completion.Value {
		return completion.Value{Name: v.Name, ID: string(v.ID[:]), Number: v.Number}
	}
	if h.run != nil && time.Now().After(h.runEnd) {
		failure := "failed"
		if w.rng.Float64() >= h.failRate {
			failure, h.disk.completedRelease = "", h.disk.startedRelease
		}
		h.tracker.EndRun(identify(*h.run), h.run.Text, failure, time.Now())
		h.run, h.disk.records = nil, h.tracker.Records()
	}
	v, isSet := h.node.Value("deploy")
	if !isSet || !h.node.HasCurrentValues() {
		return
	}
	if isDue, _ := h.tracker.ClaimRun(identify(v), time.Now()); !isDue {
		return
	}
	release := must(strconv.Atoi(string(v.Text)))(w.t)
	if h.run != nil || release < h.disk.startedRelease || release <= h.disk.completedRelease || release > w.acceptedRelease {
		w.t.Errorf("%s starts release %d after it started %d and completed %d, with the run %v; the latest release is %d",
			h.name, release, h.disk.startedRelease, h.disk.completedRelease, h.run, w.acceptedRelease)
	}
	w.runs++
	h.run, h.runEnd, h.disk.startedRelease = &v, time.Now().Add(time.Duration(w.rng.Int64N(int64(3*time.Second)))), release
}

// checkEnd repairs all hosts, and checks that each completes the latest release without a further set.
func (w *deployWorld) checkEnd() {
	for _, h := range w.hosts {
		if h.node == nil {
			w.boot(h)
		}
		w.setCutOff(h, false)
		h.hasHandler, h.failRate = true, 0
		h.tracker.CancelBackoff() // like the reload that follows a repair
	}
	w.pass(3 * time.Minute)
	for _, h := range w.hosts {
		if h.disk.completedRelease != w.acceptedRelease {
			w.t.Errorf("%s completed release %d last, want %d; it stores %v", h.name, h.disk.completedRelease, w.acceptedRelease, h.node.Values())
		}
	}
}
