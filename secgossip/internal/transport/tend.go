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

// fallbackAnswerTry is from which try on an answer also goes by stream. The asker
// has heard none of the earlier ones: either its challenges get lost, and then
// this one would not be here, or our answers do.
const fallbackAnswerTry = 3

// maxChecks is how many challenges are sent in one second, when many paths are
// new at once: 40 KB.
const maxChecks = 32

// credentialCheckInterval is how often credentials are checked again of nodes that say
// nothing new about themselves.
const credentialCheckInterval = time.Minute

// monitorPeers checks the paths to the peers, their credentials and the clock of this host, until Shutdown.
func (t *Transport) monitorPeers() {
	paths, credentials := time.NewTicker(challengeInterval), time.NewTicker(credentialCheckInterval)
	defer paths.Stop()
	defer credentials.Stop()
	ahead := t.wallClockDrift()
	var turn time.Time // when a path that works was last checked
	last := t.now()
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-paths.C:
			now := t.now()
			if now.Sub(last) >= 3*challengeInterval/2 {
				t.lastLateTick.Store(int64(now.Sub(t.startTime)))
			}
			last = now
			if clock := t.wallClockDrift(); (clock - ahead).Abs() >= minClockJump {
				t.recheckAllPaths()
				if clock > ahead {
					t.config.OnResume()
				}
				ahead = clock
			}
			// The ticker may be a little early.
			if t.checkPaths(now.Sub(turn) >= checkPause-challengeInterval/2) {
				turn = now
			}
		case <-credentials.C:
			t.sessions.cutOffRevoked()
		}
	}
}

// starvedDuration is how long a node that got its turn half a second late counts as short of processor
// time. An answer to one of memberlist's probes is late by then.
const starvedDuration = time.Minute

// IsStarved reports whether this node lacked processor time of late. Other members may be on the same host.
func (t *Transport) IsStarved(now time.Time) bool {
	late := t.lastLateTick.Load()
	return late > 0 && now.Sub(t.startTime) < time.Duration(late)+starvedDuration
}

// minClockJump is the smallest jump of the clock that counts as a sleep of this host.
const minClockJump = 5 * time.Second

// wallClockDrift is how far this host's clock is ahead of the one that counts since the start.
// That one stands still while the host sleeps.
func (t *Transport) wallClockDrift() time.Duration {
	return suspend.ClockMoved(t.startTime, t.config.Clock())
}

// recheckAllPaths has all paths checked: a host that slept may wake up in another network.
func (t *Transport) recheckAllPaths() {
	for _, p := range t.sessions.all() {
		p.path.requestCheck()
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
	sent, starved := 0, t.IsStarved(t.now())
	for _, p := range t.usedPaths.pathsInUse(t.now()) {
		if p.isCutOff.Load() {
			continue
		}
		switch due, checked := p.path.isChallengeDue(t.now(), starved); {
		case !due:
		case checked > 0:
			waiting = append(waiting, working{p, checked})
		case sent < maxChecks && t.sendChallenge(p):
			sent++
		}
	}
	if !turn {
		return false
	}
	slices.SortFunc(waiting, func(a, b working) int { return cmp.Compare(b.checked, a.checked) })
	return slices.ContainsFunc(waiting, func(w working) bool { return t.sendChallenge(w.session) })
}

// sendChallenge sends the next challenge to a peer. It goes by datagram or not at
// all, and takes what it learns from that alone.
func (t *Transport) sendChallenge(p *session) bool {
	endpoints := t.sessions.udpEndpoints(p)
	sender := p.primarySender.Load()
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

// RequestCallback has a peer open a stream to us: it answers a late try by stream too. It is
// false if one that packets go by is open already, which the answer would take, or if the
// peer cannot be asked. Protocol 6.
func (t *Transport) RequestCallback(peer *guard.Peer) bool {
	p := t.sessions.get(peer.Name)
	if p == nil || p.isCutOff.Load() || p.fallback.isOpen() {
		return false
	}
	sender := p.primarySender.Load()
	to, ok := t.sessions.udpEndpoint(p)
	if sender == nil || !ok {
		return false
	}
	c := wire.Challenge{Try: fallbackAnswerTry} // whose answer says nothing about the path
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
	if blocked || c.Try >= fallbackAnswerTry {
		t.sendByFallback(p, wire.PacketPathResponse, response)
	}
	return nil
}

// handleResponse notes that a challenge of ours got through.
func (t *Transport) handleResponse(from *guard.Peer, payload []byte) error {
	response, err := wire.ParseResponse(payload)
	if err != nil {
		return err
	}
	p := t.sessions.get(from.Name)
	if p == nil {
		return nil
	}
	sent, reopened, ok := p.path.recordResponse(response.Token)
	if !ok {
		return nil // late, or made up: it says nothing
	}
	p.endpoint.Store(&sent.to)
	p.readClock(response.Time, t.now().Sub(sent.at), t.uptime())
	if reopened {
		t.logger.Info("udp to a member works again", slog.String("node", string(from.Name)))
	}
	return nil
}
