package events

import (
	"cmp"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// pulls are the payloads that this node lacks, of events that it has verified.
type pulls struct {
	wake chan struct{} // somebody has put one in

	mu             sync.Mutex
	pending        map[persist.Key]*pull
	clients        *slots.Quota[[32]byte] // who signed their events
	activeCount    int
	activeByMember map[string]int   // how many are under way, by member
	activeByClient map[[32]byte]int // the same, by client
}

// pull is one of them.
type pull struct {
	event    Event
	tries    int
	nextTry  time.Time // when it is tried again
	isActive bool      // it is under way
}

const (
	// MaxPulls bounds the events whose payload is still to come, at 2 KiB each. What is
	// announced beyond that is not taken, and repaired later.
	MaxPulls = 256

	// MaxPullsPerClient is how many of them are one client's: one whose payloads nobody gives
	// leaves room for others.
	MaxPullsPerClient = MaxPulls * 3 / 4

	// MaxActivePulls is how many payloads are under way at once, 1 MiB of memory each, and
	// pullsPerMember how many from one member: a slow one holds up few.
	MaxActivePulls = 4
	PullsPerMember = 2

	// pullTick is how often is looked after pulls that wait, and pullAgain the first
	// wait after one that failed. The wait doubles, up to pullAgainMax, and half of it
	// is chance: members that lack the same do not come at the same time.
	pullTick     = 50 * time.Millisecond
	pullRetry    = 100 * time.Millisecond
	PullRetryMax = 5 * time.Second

	// pullOriginWait is how long a pull waits for others from the same origin to end
	// before it tries elsewhere.
	pullOriginWait = 2 * time.Second
)

func newPulls() *pulls {
	return &pulls{clients: slots.NewQuota[[32]byte](MaxPulls, MaxPullsPerClient), wake: make(chan struct{}, 1), pending: make(map[persist.Key]*pull), activeByMember: make(map[string]int), activeByClient: make(map[[32]byte]int)}
}

// add has the payload of a verified event pulled. It is false when too many are wanted,
// or too many of its client.
//
// Threat C10: what is announced and not given is wanted until it expires.
func (p *pulls) add(event Event, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := event.Key()
	if p.pending[key] != nil {
		return true
	}
	if !p.clients.Take(event.ClientKey) {
		return false
	}
	p.pending[key] = &pull{event: event, nextTry: now}
	p.wakePullLoop()
	return true
}

// wakePullLoop has pullLoop look after the pulls now.
func (p *pulls) wakePullLoop() {
	select {
	case p.wake <- struct{}{}:
	default: // it will
	}
}

// removeLocked lets go of a payload that has come, or is of no more use.
func (p *pulls) removeLocked(w *pull) {
	delete(p.pending, w.event.Key())
	p.clients.GiveBack(w.event.ClientKey)
}

func (p *pulls) hasPending() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pending) > 0
}

// pullLoop starts pulls when it is their time.
func (b *Bus) pullLoop() {
	var tick <-chan time.Time // nil: nothing to look after
	for {
		if tick == nil && b.pulls.hasPending() {
			tick = time.After(pullTick)
		}
		select {
		case <-b.ctx.Done():
			return
		case <-b.pulls.wake:
		case <-tick:
			tick = nil
		}
		b.startDuePulls()
	}
}

// startDuePulls starts what is due, and gives up what has expired. Whose client has the fewest
// under way comes first, and of one client what has been due for longest: what was tried
// in vain holds up neither others nor what was not tried yet.
func (b *Bus) startDuePulls() {
	p, now := b.pulls, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	var due []*pull
	for _, w := range p.pending {
		switch {
		case w.isActive:
		case !b.config.Now().Before(w.event.Expires):
			p.removeLocked(w)
			b.counts.payloadsMissing.Add(1)
			b.logger.Warn("event expired before its payload arrived",
				slog.String("event", w.event.Name), slog.String("node", w.event.Origin))
			b.recordMissed(w.event)
		case !now.Before(w.nextTry):
			due = append(due, w)
		}
	}
	slices.SortFunc(due, func(a, b *pull) int {
		return cmp.Or(cmp.Compare(p.activeByClient[a.event.ClientKey], p.activeByClient[b.event.ClientKey]), a.nextTry.Compare(b.nextTry))
	})
	for _, w := range due {
		if p.activeCount >= MaxActivePulls {
			return
		}
		from, soon := b.pickPullSource(w, now)
		if soon {
			continue
		}
		if from == nil || b.log.backlog.isFull() || !b.payloads.hasRoom(w.event.ClientKey, w.event.Size, b.config.Now()) {
			w.scheduleRetry(now)
			continue
		}
		w.isActive = true
		p.activeCount++
		p.activeByMember[string(from.Name)]++
		p.activeByClient[w.event.ClientKey]++
		b.running.Go(func() { b.pull(w, from) }) // pullLoop is one of them: Close waits
	}
}

// scheduleRetry has a pull wait for its next try.
func (w *pull) scheduleRetry(now time.Time) {
	wait := min(pullRetry<<min(w.tries, 10), PullRetryMax)
	w.tries++
	w.nextTry = now.Add(wait/2 + rand.N(wait/2))
}

// pickPullSource picks whom to ask, with pulls.mu held: the origin, and every other time, or when it is away, another
// member that the event is for. Every one of them pulls too. Members that can be dialled come first. soon says that the
// origin is asked for others just now, and to wait for that.
func (b *Bus) pickPullSource(w *pull, now time.Time) (from *guard.Peer, soon bool) {
	free := func(p *guard.Peer) bool { return b.pulls.activeByMember[string(p.Name)] < PullsPerMember }
	if origin := pki.Name(w.event.Origin); w.tries%2 == 0 && origin != b.config.Name {
		switch p, _ := b.config.Members.Live(origin); {
		case p == nil, w.tries%4 == 0 && !b.transport.CanDial(p):
		case free(p):
			return p, false
		case now.Sub(w.nextTry) < pullOriginWait:
			return nil, true
		}
	}
	for _, p := range b.config.Members.Random(wire.MaxRecords) { // all of them
		_, tags := b.config.Members.Live(p.Name)
		if !free(p) || !w.event.isFor(string(p.Name), tags) {
			continue
		}
		if from = p; b.transport.CanDial(p) {
			break
		}
	}
	return from, false
}

// pull fetches one payload, and hands its event on when it is kept.
func (b *Bus) pull(w *pull, from *guard.Peer) {
	p := b.pulls
	content, err := b.transport.Pull(b.ctx, from, w.event.Digest, w.event.Size)
	if err == nil {
		err = b.StorePayload(w.event.ClientKey, w.event.Digest, content, w.event.Expires)
		if err != nil && !errors.Is(err, ErrBusy) {
			b.counts.writeFailures.Add(1)
		}
	}
	p.mu.Lock()
	w.isActive = false
	p.activeCount--
	if p.activeByMember[string(from.Name)]--; p.activeByMember[string(from.Name)] == 0 {
		delete(p.activeByMember, string(from.Name))
	}
	if p.activeByClient[w.event.ClientKey]--; p.activeByClient[w.event.ClientKey] == 0 {
		delete(p.activeByClient, w.event.ClientKey)
	}
	if err != nil {
		w.scheduleRetry(time.Now())
		p.mu.Unlock()
		b.logger.Debug("payload not pulled", slog.String("node", string(from.Name)), slog.Any("error", err))
		return
	}
	p.removeLocked(w)
	p.mu.Unlock()
	p.wakePullLoop()
	b.counts.payloadsPulled.Add(1)
	select {
	case b.pulledEvents <- w.event:
	case <-b.ctx.Done():
	}
}
