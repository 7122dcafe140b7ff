package crashes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/test/lab"
)

const keeperName = "web-1"

// saveTime limits how long an agent may take to store a fact, or to notice free space. Agents try every 2 to 5 s.
const saveTime = 20 * time.Second

// host holds an agent and the facts about it.
type host struct {
	*lab.Node
	hostSlot
	isCut, isFull bool
	shouldRun     bool

	createdAt time.Time
	lastStop  time.Time // time of the latest stop, for any reason
	lastLeave time.Time
	lastFull  time.Time // when the disk last stopped being full
	lastLoss  time.Time // latest stop at which a full disk may have left state unsaved

	tags      []tagVersion
	sightings map[*host][]sighting // when this agent listed each other host as alive, oldest first
	eviction  eviction
}

const hostSettings = `profile: local
state-dir: %s
tag: {role: %s, v: "0"}
retry-interval: 1s
handlers:
- {name: work, on: 'user:work', run: %[3]s, writable: [%[4]s], timeout: 5m}
- {name: ask, on: 'query:ask', run: %[3]s, writable: [%[4]s], timeout: 5m}
`

// addHost issues a host with a new name, and starts its agent.
func (w *world) addHost(p hostSlot) {
	name, role := fmt.Sprint("web-", len(w.byName)+1), pick(w, roles...)
	h := &host{
		Node: &lab.Node{Name: name, Gossip: p.gossipAddr(), RPC: p.rpcAddr()}, hostSlot: p, createdAt: time.Now(),
		tags: []tagVersion{{tags: map[string]string{"role": role, "v": "0"}}}, sightings: make(map[*host][]sighting),
	}
	if p.space != nil {
		h.Prefix = p.space.Prefix()
	}
	for _, other := range w.slots {
		if other != p {
			h.Flags = append(h.Flags, "--retry-join", other.gossipAddr())
		}
	}
	if name == keeperName {
		w.must(w.Init(w.Context(), "random", name))
	} else {
		w.must(w.IssueNode(w.Context(), keeperName, name))
	}
	w.must(w.Handlers.Create(w.Output(name)))
	w.must(os.Mkdir(h.stateDir(), 0o755))
	settings := fmt.Sprintf(hostSettings, h.stateDir(), role, w.Program("handler.sh"), w.Output(name))
	w.must(os.WriteFile(home.Home(w.PathOf(name)).Config(), []byte(settings), 0o600))
	w.hosts, w.byName[name] = append(w.hosts, h), h
	w.startAgent(h)
}

func (h *host) stateDir() string { return filepath.Join(h.disk, h.Name) }

// canReach reports whether the agents of both hosts run and can exchange packets.
func (h *host) canReach(other *host) bool {
	return h.IsRunning() && other.IsRunning() && (h == other || !h.isCut && !other.isCut)
}

// wasFullSince reports whether the agent may have found its disk full since a time.
func (h *host) wasFullSince(since time.Time) bool {
	return h.isFull || h.lastFull.Add(saveTime).After(since)
}

// wasDisturbedSince reports whether a stop or a full disk may have affected a handler since a time.
func (h *host) wasDisturbedSince(since time.Time) bool {
	return h.lastStop.After(since) || h.wasFullSince(since)
}

// noteSaved marks the sightings that the agent has had the time and the disk space to store.
func (h *host) noteSaved() {
	if !h.IsRunning() || h.wasFullSince(time.Now()) {
		return
	}
	for other, all := range h.sightings {
		isRecent := func(s sighting) bool { return time.Since(s.seenAt) < saveTime }
		if old := slices.IndexFunc(append(all, sighting{seenAt: time.Now()}), isRecent); old > 0 {
			all[old-1].isSaved = true
			h.sightings[other] = all[old-1:]
		}
	}
}

// noteStopped records the end of the agent, which may forget the state that it has not stored.
func (h *host) noteStopped() {
	h.shouldRun, h.lastStop = false, time.Now()
	if h.wasFullSince(h.lastStop) {
		h.lastLoss = h.lastStop
	}
	for other, all := range h.sightings {
		h.sightings[other] = slices.DeleteFunc(all, func(s sighting) bool { return !s.isSaved })
	}
}
