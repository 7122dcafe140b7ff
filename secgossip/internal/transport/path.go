package transport

import (
	"net/netip"
	"sync"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// The times of a path check. Protocol: path check.
const (
	// challengeInterval is how long an answer may take; satellites need 0.6 s. After
	// pathTries challenges without one the path is blocked: with three datagrams
	// in ten lost, both ways, that happens by accident once in 280 checks (the
	// last three are answered by stream, so that only they themselves can get
	// lost: 0.51^3 * 0.3^3), and ends with the first answer.
	challengeInterval = time.Second
	pathTries         = 6

	// pathCheckInterval is how often a path that works is checked at most, and checkPause the time
	// between two such checks, of whatever peers: what they cost does not grow with the cluster.
	// Meanwhile memberlist's own probes show that a path works: see doubtPath.
	pathCheckInterval = 30 * time.Second
	checkPause        = 2 * time.Second

	// blockedRetryInterval is how often a blocked path is tried.
	blockedRetryInterval = 5 * time.Second

	// starvedChallengeInterval is how long an answer may take while this host lacks processor time. A hundred agents on
	// one host would otherwise be busy with nothing but challenges.
	starvedChallengeInterval = 5 * time.Second

	// pathIdleTimeout is how long after the last packet a path counts as used. Nobody
	// looks after the others: most peers of a large cluster, and the dead.
	pathIdleTimeout = time.Minute

	// warningInterval is how often the log may mention one path. An attacker who can drop
	// datagrams decides how often it changes, and not how much we write.
	warningInterval = 10 * time.Minute
)

// A path is what is known of the way by UDP to one peer: whether datagrams of
// full length get there. It is about one direction; the other is the peer's to
// find out. It has no clock, no chance and no socket of its own. The zero value
// is a path that was never used.
type path struct {
	mu            sync.Mutex
	blocked       bool
	usesFallback  bool      // packets went by stream since it is blocked
	isLogged      bool      // and that was logged
	loggedAt      time.Time // when it last was
	isConfirmed   bool      // a challenge was answered since the path was new, or blocked
	lastUse       time.Time
	lastChallenge time.Time
	tries         int                  // challenges since the last answer
	challenges    [pathTries]challenge // the last ones
	next          int                  // where the next one goes in sent
}

// challenge is one that awaits its answer.
type challenge struct {
	token [8]byte
	to    netip.AddrPort
	at    time.Time
}

// resetPath makes the path a new one: the peer is somewhere else now.
func (p *path) resetPath() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isConfirmed, p.lastChallenge = false, time.Time{}
	p.resetTriesLocked()
}

// resetTriesLocked has the next check begin with its first try. Later answers to the last one say nothing.
func (p *path) resetTriesLocked() { p.tries, p.next, p.challenges = 0, 0, [pathTries]challenge{} }

// useForPacket notes that a packet is sent, and reports whether UDP is blocked for it. When nobody
// used the path for long, a check that was left off begins again.
func (p *path) useForPacket(now time.Time) (blocked bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.lastUse) > pathIdleTimeout && p.tries > 0 {
		p.isConfirmed, p.lastChallenge = false, time.Time{}
		p.resetTriesLocked()
	}
	p.lastUse = now
	return p.blocked
}

// isUsed reports whether a packet was sent of late.
func (p *path) isUsed(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Sub(p.lastUse) <= pathIdleTimeout
}

// requestCheck has a path that works checked now: something did not come back. A check
// that is under way goes on.
func (p *path) requestCheck() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.blocked && p.tries == 0 {
		p.lastChallenge = time.Time{}
	}
}

// block makes the path a blocked one: there is no way at all.
func (p *path) block() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.blocked, p.isConfirmed = true, false
}

// isChallengeDue reports whether a challenge is due. One to a path that works can wait for its turn: the
// path was checked so long ago. It blocks the path when the last try has had its time. On a starved
// host, where answers are late, the tries begin again before a peer answers by stream.
func (p *path) isChallengeDue(now time.Time, starved bool) (due bool, checked time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if starved && !p.blocked && p.tries >= fallbackAnswerTry {
		p.tries = 1 // answers to the last pathTries still count
	}
	ago, wait := now.Sub(p.lastChallenge), time.Duration(0)
	switch {
	case now.Sub(p.lastUse) > pathIdleTimeout:
		return false, 0
	case p.blocked:
		wait = blockedRetryInterval
	case p.tries > 0 && starved:
		wait = starvedChallengeInterval
	case p.tries > 0:
		wait = challengeInterval
	case p.isConfirmed && !p.lastChallenge.IsZero():
		return ago >= pathCheckInterval-challengeInterval/2, ago
	}
	// The asker tries every tryEvery, now a little early and now a little late. A challenge
	// that is all but due must not wait for the next time.
	if ago < wait-challengeInterval/2 {
		return false, 0
	}
	if p.tries >= pathTries {
		p.blocked, p.isConfirmed = true, false
	}
	return true, 0
}

// nextChallenge makes the next challenge, to one of the peer's endpoints in turn.
func (p *path) nextChallenge(now time.Time, token [8]byte, endpoints []netip.AddrPort) (wire.Challenge, netip.AddrPort) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := endpoints[p.tries%len(endpoints)]
	p.challenges[p.next] = challenge{token, at, now}
	p.next = (p.next + 1) % pathTries
	c := wire.Challenge{Token: token, Try: uint8(min(p.tries, 255))}
	p.tries++
	p.lastChallenge = now
	return c, at
}

// recordResponse notes a response. It reports which challenge it answers, and whether a
// blocked path that was told of is open again.
func (p *path) recordResponse(token [8]byte) (sent challenge, reopened, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.challenges {
		if !c.at.IsZero() && c.token == token {
			reopened = p.isLogged
			p.blocked, p.usesFallback, p.isLogged, p.isConfirmed = false, false, false, true
			p.resetTriesLocked()
			return c, reopened, true
		}
	}
	return challenge{}, false, false
}

// recordFallback notes that a packet went by stream, and reports whether to log that: once until
// the path opens, and no more often than every tellEvery.
func (p *path) recordFallback(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.usesFallback = p.blocked
	if !p.blocked || p.isLogged || !p.loggedAt.IsZero() && now.Sub(p.loggedAt) < warningInterval {
		return false
	}
	p.isLogged, p.loggedAt = true, now
	return true
}

// isWorking reports whether datagrams are known to get there.
func (p *path) isWorking() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.isConfirmed
}

// isBlocked reports whether datagrams do not get there.
func (p *path) isBlocked() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.blocked
}

// route is how packets get to the peer, as far as that is known. To one that is not there
// at all it is wire.WayNone.
func (p *path) route() wire.Route {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.blocked && p.usesFallback:
		return wire.RouteTCP
	case p.blocked:
		return wire.RouteNone
	case p.isConfirmed:
		return wire.RouteUDP
	}
	return wire.RouteUnknown
}
