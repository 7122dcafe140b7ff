package transport

import (
	"cmp"
	"crypto/rand"
	"log/slog"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/suspend"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// answerByStream is from which try on an answer also goes by stream. The asker
// has heard none of the earlier ones: either its challenges get lost, and then
// this one would not be here, or our answers do.
const answerByStream = 3

// maxChecks is how many challenges are sent in one second, when many paths are
// new at once: 40 KB.
const maxChecks = 32

// recheckEvery is how often credentials are checked again of nodes that say
// nothing new about themselves.
const recheckEvery = time.Minute

// tendPeers checks the paths to the peers, their credentials and the clock of this host, until Shutdown.
func (t *Transport) tendPeers() {
	paths, credentials := time.NewTicker(tryEvery), time.NewTicker(recheckEvery)
	defer paths.Stop()
	defer credentials.Stop()
	ahead := t.aheadOfSteady()
	var turn time.Time // when a path that works was last checked
	last := t.now()
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-paths.C:
			now := t.now()
			if now.Sub(last) >= 3*tryEvery/2 {
				t.late.Store(int64(now.Sub(t.begun)))
			}
			last = now
			if clock := t.aheadOfSteady(); (clock - ahead).Abs() >= sleepTime {
				t.doubtPaths()
				if clock > ahead {
					t.config.Resumed()
				}
				ahead = clock
			}
			// The ticker may be a little early.
			if t.checkPaths(now.Sub(turn) >= checkPause-tryEvery/2) {
				turn = now
			}
		case <-credentials.C:
			t.sessions.cutOffRevoked()
		}
	}
}

// starvedFor is how long a node that got its turn half a second late counts as short of processor
// time. An answer to one of memberlist's probes is late by then.
const starvedFor = time.Minute

// Starved reports whether this node lacked processor time of late. Other members may be on the same host.
func (t *Transport) Starved(now time.Time) bool {
	late := t.late.Load()
	return late > 0 && now.Sub(t.begun) < time.Duration(late)+starvedFor
}

// sleepTime is the smallest jump of the clock that counts as a sleep of this host.
const sleepTime = 5 * time.Second

// aheadOfSteady is how far this host's clock is ahead of the one that counts since the start.
// That one stands still while the host sleeps.
func (t *Transport) aheadOfSteady() time.Duration {
	return suspend.ClockMoved(t.begun, t.config.Clock())
}

// doubtPaths has all paths checked: a host that slept may wake up in another network.
func (t *Transport) doubtPaths() {
	for _, p := range t.sessions.all() {
		p.path.doubt()
	}
}

// checkPaths sends the challenges that are due. If it is the turn of a path that works, that is
// the one that was checked longest ago; checkPaths reports whether there was one.
func (t *Transport) checkPaths(turn bool) (took bool) {
	type working struct {
		*session
		checked time.Duration
	}
	var waiting []working
	sent, starved := 0, t.Starved(t.now())
	for _, p := range t.used.pathsInUse(t.now()) {
		if p.out.Load() {
			continue
		}
		switch due, checked := p.path.isChallengeDue(t.now(), starved); {
		case !due:
		case checked > 0:
			waiting = append(waiting, working{p, checked})
		case sent < maxChecks && t.challenge(p):
			sent++
		}
	}
	if !turn {
		return false
	}
	slices.SortFunc(waiting, func(a, b working) int { return cmp.Compare(b.checked, a.checked) })
	return slices.ContainsFunc(waiting, func(w working) bool { return t.challenge(w.session) })
}

// challenge sends the next challenge to a peer. It goes by datagram or not at
// all, and takes what it learns from that alone.
func (t *Transport) challenge(p *session) bool {
	endpoints := t.sessions.reachable(p)
	sender := p.sending.Load()
	if sender == nil || len(endpoints) == 0 {
		return false
	}
	var token [8]byte
	rand.Read(token[:])
	c, at := p.path.nextChallenge(t.now(), token, endpoints)
	// Refused by our own host it does not arrive, as if it were lost on the way.
	_ = t.sealAndWrite(sender, at, wire.PacketPathChallenge, c.Append(nil))
	return true
}

// CallBack has a peer open a stream to us: it answers a late try by stream too. It is
// false if one that packets go by is open already, which the answer would take, or if the
// peer cannot be asked. Protocol 6.
func (t *Transport) CallBack(peer *guard.Peer) bool {
	p := t.sessions.get(peer.Name)
	if p == nil || p.out.Load() || p.carrier.isOpen() {
		return false
	}
	sender := p.sending.Load()
	to, ok := t.sessions.wayTo(p)
	if sender == nil || !ok {
		return false
	}
	c := wire.Challenge{Try: answerByStream} // whose answer says nothing about the path
	rand.Read(c.Token[:])
	return t.sealAndWrite(sender, to, wire.PacketPathChallenge, c.Append(nil)) == nil
}

// answerChallenge answers a challenge that came by datagram.
func (t *Transport) answerChallenge(from *guard.Peer, payload []byte) error {
	c, err := wire.ParseChallenge(payload)
	if err != nil {
		return err
	}
	p := t.sessions.get(from.Name)
	if p == nil {
		return nil
	}
	// Not t.Send: to answer is not to use a path, or two nodes that have nothing
	// to say would keep each other busy for good.
	blocked := p.path.isBlocked()
	response := wire.Response{Token: c.Token, Time: t.config.Clock()}.Append(nil)
	if !blocked {
		// What does not get there is asked for again.
		_ = t.sendDatagram(p, wire.PacketPathResponse, response)
	}
	if blocked || c.Try >= answerByStream {
		t.carry(p, wire.PacketPathResponse, response)
	}
	return nil
}

// takeResponse notes that a challenge of ours got through.
func (t *Transport) takeResponse(from *guard.Peer, payload []byte) error {
	response, err := wire.ParseResponse(payload)
	if err != nil {
		return err
	}
	p := t.sessions.get(from.Name)
	if p == nil {
		return nil
	}
	sent, reopened, ok := p.path.noteResponse(response.Token)
	if !ok {
		return nil // late, or made up: it says nothing
	}
	p.seen.Store(&sent.to)
	p.readClock(response.Time, t.now().Sub(sent.at), t.steady())
	if reopened {
		t.logger.Info("udp to a member works again", slog.String("node", string(from.Name)))
	}
	return nil
}
