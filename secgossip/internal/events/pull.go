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
	added chan struct{} // somebody has put one in

	mu      sync.Mutex
	wanted  map[persist.Key]*pull
	clients *slots.Quota[[32]byte] // who signed their events
	running int
	from    map[string]int   // how many are under way, by member
	of      map[[32]byte]int // the same, by client
}

// pull is one of them.
type pull struct {
	event Event
	tries int
	next  time.Time // when it is tried again
	busy  bool      // it is under way
}

const (
	// MaxPulls bounds the events whose payload is still to come, at 2 KiB each. What is
	// announced beyond that is not taken, and repaired later.
	MaxPulls = 256

	// PullsOfOne is how many of them are one client's: one whose payloads nobody gives
	// leaves room for others.
	PullsOfOne = MaxPulls * 3 / 4

	// MaxPulling is how many payloads are under way at once, 1 MiB of memory each, and
	// pullsPerMember how many from one member: a slow one holds up few.
	MaxPulling     = 4
	PullsPerMember = 2

	// pullTick is how often is looked after pulls that wait, and pullAgain the first
	// wait after one that failed. The wait doubles, up to pullAgainMax, and half of it
	// is chance: members that lack the same do not come at the same time.
	pullTick     = 50 * time.Millisecond
	pullAgain    = 100 * time.Millisecond
	PullAgainMax = 5 * time.Second

	// pullPatience is how long a pull waits for others from the same origin to end
	// before it tries elsewhere.
	pullPatience = 2 * time.Second
)

func newPulls() *pulls {
	return &pulls{clients: slots.NewQuota[[32]byte](MaxPulls, PullsOfOne), added: make(chan struct{}, 1), wanted: make(map[persist.Key]*pull), from: make(map[string]int), of: make(map[[32]byte]int)}
}

// want has the payload of a verified event pulled. It is false when too many are wanted,
// or too many of its client.
//
// Threat C10: what is announced and not given is wanted until it expires.
func (p *pulls) want(event Event, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := event.Key()
	if p.wanted[key] != nil {
		return true
	}
	if !p.clients.Take(event.ClientKey) {
		return false
	}
	p.wanted[key] = &pull{event: event, next: now}
	p.wakePullLoop()
	return true
}

// wakePullLoop has pullLoop look after the pulls now.
func (p *pulls) wakePullLoop() {
	select {
	case p.added <- struct{}{}:
	default: // it will
	}
}

// forgetLocked lets go of a payload that has come, or is of no more use.
func (p *pulls) forgetLocked(w *pull) {
	delete(p.wanted, w.event.Key())
	p.clients.GiveBack(w.event.ClientKey)
}

func (p *pulls) some() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.wanted) > 0
}

// pullLoop starts pulls when it is their time.
func (b *Bus) pullLoop() {
	var tick <-chan time.Time // nil: nothing to look after
	for {
		if tick == nil && b.pulls.some() {
			tick = time.After(pullTick)
		}
		select {
		case <-b.ctx.Done():
			return
		case <-b.pulls.added:
		case <-tick:
			tick = nil
		}
		b.tendPulls()
	}
}

// tendPulls starts what is due, and gives up what has expired. Whose client has the fewest
// under way comes first, and of one client what has been due for longest: what was tried
// in vain holds up neither others nor what was not tried yet.
func (b *Bus) tendPulls() {
	p, now := b.pulls, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	var due []*pull
	for _, w := range p.wanted {
		switch {
		case w.busy:
		case !b.config.Now().Before(w.event.Expires):
			p.forgetLocked(w)
			b.counts.payloadsMissing.Add(1)
			b.logger.Warn("event expired before its payload arrived",
				slog.String("event", w.event.Name), slog.String("node", w.event.Origin))
			b.noteMissed(w.event)
		case !now.Before(w.next):
			due = append(due, w)
		}
	}
	slices.SortFunc(due, func(a, b *pull) int {
		return cmp.Or(cmp.Compare(p.of[a.event.ClientKey], p.of[b.event.ClientKey]), a.next.Compare(b.next))
	})
	for _, w := range due {
		if p.running >= MaxPulling {
			return
		}
		from, soon := b.whoMayHave(w, now)
		if soon {
			continue
		}
		if from == nil || b.log.backlog.isBacklogFull() || !b.payloads.room(w.event.ClientKey, w.event.Size, b.config.Now()) {
			w.later(now)
			continue
		}
		w.busy = true
		p.running++
		p.from[string(from.Name)]++
		p.of[w.event.ClientKey]++
		b.running.Go(func() { b.pull(w, from) }) // pullLoop is one of them: Close waits
	}
}

// later has a pull wait for its next try.
func (w *pull) later(now time.Time) {
	wait := min(pullAgain<<min(w.tries, 10), PullAgainMax)
	w.tries++
	w.next = now.Add(wait/2 + rand.N(wait/2))
}

// whoMayHave picks whom to ask, with pulls.mu held: the origin, and every other time, or when it is away, another
// member that the event is for. Every one of them pulls too. Members that can be dialled come first. soon says that the
// origin is asked for others just now, and to wait for that.
func (b *Bus) whoMayHave(w *pull, now time.Time) (from *guard.Peer, soon bool) {
	free := func(p *guard.Peer) bool { return b.pulls.from[string(p.Name)] < PullsPerMember }
	if origin := pki.Name(w.event.Origin); w.tries%2 == 0 && origin != b.config.Name {
		switch p, _ := b.config.Members.Live(origin); {
		case p == nil, w.tries%4 == 0 && !b.transport.Dials(p):
		case free(p):
			return p, false
		case now.Sub(w.next) < pullPatience:
			return nil, true
		}
	}
	for _, p := range b.config.Members.Random(wire.MaxRecords) { // all of them
		_, tags := b.config.Members.Live(p.Name)
		if !free(p) || !w.event.isFor(string(p.Name), tags) {
			continue
		}
		if from = p; b.transport.Dials(p) {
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
		err = b.Keep(w.event.ClientKey, w.event.Digest, content, w.event.Expires)
		if err != nil && !errors.Is(err, ErrBusy) {
			b.counts.unkept.Add(1)
		}
	}
	p.mu.Lock()
	w.busy = false
	p.running--
	if p.from[string(from.Name)]--; p.from[string(from.Name)] == 0 {
		delete(p.from, string(from.Name))
	}
	if p.of[w.event.ClientKey]--; p.of[w.event.ClientKey] == 0 {
		delete(p.of, w.event.ClientKey)
	}
	if err != nil {
		w.later(time.Now())
		p.mu.Unlock()
		b.logger.Debug("payload not pulled", slog.String("node", string(from.Name)), slog.Any("error", err))
		return
	}
	p.forgetLocked(w)
	p.mu.Unlock()
	p.wakePullLoop()
	b.counts.payloadsPulled.Add(1)
	select {
	case b.pulled <- w.event:
	case <-b.ctx.Done():
	}
}
