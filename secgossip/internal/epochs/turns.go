package epochs

import (
	"log/slog"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Every keeper looks for what is due. The first one by name does it at once. It may be alive and still not
// be able to: its disk is full, or its release does not know that this is due. So each other keeper waits a
// while longer than the one before it, and then does it too. If two act at once, the ledger brings the
// cluster to one epoch again.

// TakeoverDelay is how long a keeper leaves what is due to each keeper before it. A rotation is in use after two
// steps at the latest, which have RotateDeadline each.
const TakeoverDelay = time.Minute

// task is a kind of work that keepers do by themselves.
type task int

const (
	taskAnnounce  task = iota // say that the epoch in use is, for members that were away
	taskRotate                // make the next epoch
	taskFinish                // remove the epochs that a rotation left
	taskSignAgain             // the revocations that newcomers do not believe
)

// keeperTurns is what a keeper remembers of this work. It is for one goroutine.
type keeperTurns struct {
	since      map[task]time.Time // when this node saw that the work is due
	failures   map[task]*retry.Reminder
	rotatedFor [wire.RevokedSize]byte // the revocations for which this node last made an epoch by itself
}

func newKeeperTurns() *keeperTurns {
	return &keeperTurns{since: make(map[task]time.Time), failures: make(map[task]*retry.Reminder)}
}

// shouldAct reports whether this node is to do what is due, with so many keepers before it.
func (t *keeperTurns) shouldAct(what task, due bool, before int) bool {
	if !due {
		delete(t.since, what)
		return false
	}
	if _, known := t.since[what]; !known {
		t.since[what] = time.Now()
	}
	return time.Since(t.since[what]) >= time.Duration(before)*TakeoverDelay
}

// hasRotatedFor reports whether this node has made an epoch for these revocations, and others before it have
// replaced that. They know other revocations: the keepers would replace each other's epochs for ever.
func (t *keeperTurns) hasRotatedFor(reason string, revocations [wire.RevokedSize]byte, before int) bool {
	return reason == reasonRevocation && before > 0 && revocations == t.rotatedFor
}

// noteAttempt notes how an attempt ended. A failure that lasts is logged seldom.
func (t *keeperTurns) noteAttempt(what task, logger *slog.Logger, message string, err error) {
	if t.failures[what] == nil {
		t.failures[what] = new(retry.Reminder)
	}
	if t.failures[what].IsDue(err, time.Now()) {
		logger.Error(message, slog.Any("error", err))
	}
	if err == nil {
		delete(t.since, what) // the keepers before this one have their time again
	}
}

// keepersBefore counts the keepers that act before this node. It is false if this node does not act,
// because it is no keeper or not sure of the time. On other nodes, which are most, it looks at nobody.
func (r *Rotator) keepersBefore() (before int, acts bool) {
	if !r.IsKeeper() || !r.config.Clock.View().IsSure() {
		return 0, false
	}
	before = slices.Index(r.actingOrder(), string(r.config.Name))
	return before, before >= 0
}

// ActingKeeper names the keeper that acts first. It is empty when there is none.
func (r *Rotator) ActingKeeper() string {
	if order := r.actingOrder(); len(order) > 0 {
		return order[0]
	}
	return ""
}

// actingOrder names the keepers that are alive and whose clock is right, this node included, in the order
// in which they act: by name, but those last that do not follow rotations.
func (r *Rotator) actingOrder() []string {
	var follow, lag []string
	add := func(name pki.Name, lags bool) {
		if lags {
			lag = append(lag, string(name))
		} else {
			follow = append(follow, string(name))
		}
	}
	view := r.config.Clock.View()
	for _, p := range r.config.Members.Peers() {
		if p.Credential.HasRole(pki.RoleKeeper) && r.config.Clock.IsRight(view, p) {
			add(p.Name, r.isLagging(p))
		}
	}
	if r.IsKeeper() && !view.IsOff() {
		add(r.config.Name, r.config.Ledger.IsBehind())
	}
	slices.Sort(follow)
	slices.Sort(lag)
	return append(follow, lag...)
}

// isLagging reports whether a member still says that it uses an older epoch, after it had the time to follow.
func (r *Rotator) isLagging(p *guard.Peer) bool {
	inUse := r.inUse.Load()
	seen := r.transport.Seen(p)
	return inUse != nil && seen.Said.Primary < inUse.number && seen.Synced.Sub(inUse.since) >= UnfinishedAfter
}
