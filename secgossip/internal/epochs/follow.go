package epochs

import (
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// applyKeyring passes the current epochs of the keyring to the transport, and then gossips the new statements.
// Calls are serialized, because a stale list would remove an epoch, and the transport never accepts a removed
// epoch again.
func (r *Rotator) applyKeyring(newStatements [][]byte) {
	r.followMu.Lock()
	defer r.followMu.Unlock()
	secrets, epochEvents := make(map[uint64]seal.EpochSecret), make(map[uint64]Event)
	for _, info := range r.ledger.file.Keyring().List() {
		if e := r.ledger.readEpoch(info.Number); e.Number != 0 {
			secrets[e.Number] = e.Secret
			epochEvents[e.Number] = Event{
				Number: e.Number, Reason: e.install.Reason, Keeper: e.install.Keeper, Fingerprint: info.Fingerprint,
			}
		}
	}
	before, primary := r.inUse.Load().number, r.ledger.PrimaryEpoch()
	if before != primary {
		r.rotations.Add(min(before, 1)) // the first epoch is no rotation
		r.inUse.Store(&epochInUse{primary, time.Now()})
	}
	if r.lastEpochs != nil { // the first call only records the initial epochs
		r.notifyEpochChanges(epochEvents, before, primary)
	}
	r.lastEpochs = epochEvents
	r.epochsChangedAt.Store(new(time.Now()))
	r.transport.SetEpochs(primary, secrets)
	pace.WakeLoop(r.epochsToReport)
	pace.WakeLoop(r.epochsToKeep)
	r.config.EpochQueue.SpreadEach(newStatements)
}

// UsedSince returns when this node switched to its primary epoch, or the zero time if it has no epoch.
func (r *Rotator) UsedSince() time.Time { return r.inUse.Load().startedAt }

// PrimaryEpoch returns the number of the epoch that this node encrypts with, or 0 if it has no epoch.
func (r *Rotator) PrimaryEpoch() uint64 { return r.ledger.PrimaryEpoch() }

// CreatedAt returns when a keeper created the primary epoch, or the zero time if this node has no epoch.
func (r *Rotator) CreatedAt() time.Time { return r.ledger.file.Keyring().Primary().Created }

// Action is a step in the life cycle of an epoch on one node.
type Action string

// The actions, in the order in which they happen.
const (
	Install Action = "install"
	Use     Action = "use"
	Remove  Action = "remove"
)

// Event reports that this node has installed, used or removed an epoch. It contains no secret.
type Event struct {
	Number      uint64
	Action      Action
	Reason      string // the keeper's reason for the epoch; empty if unknown
	Keeper      string // name of the keeper that created the epoch
	Fingerprint string
}

// notifyEpochChanges notifies the observer of each difference between lastEpochs and epochEvents.
func (r *Rotator) notifyEpochChanges(epochEvents map[uint64]Event, before, primary uint64) {
	notify := func(e Event, action Action) {
		e.Action = action
		r.config.Observer.QueueEpochEvent(e)
	}
	// Compare fingerprints, because another keeper's epoch may have replaced an epoch of the same number.
	for _, number := range slices.Sorted(maps.Keys(epochEvents)) {
		if r.lastEpochs[number].Fingerprint != epochEvents[number].Fingerprint {
			notify(epochEvents[number], Install)
		}
	}
	if e, ok := epochEvents[primary]; ok && (before != primary || r.lastEpochs[primary].Fingerprint != e.Fingerprint) {
		notify(e, Use)
	}
	for _, number := range slices.Sorted(maps.Keys(r.lastEpochs)) {
		if _, ok := epochEvents[number]; !ok {
			notify(r.lastEpochs[number], Remove)
		}
	}
}

const (
	// maxReportRecipients is the maximum number of keepers that receive this node's epoch state. A cluster usually has
	// three keepers, and a keeper without a report asks for the state.
	maxReportRecipients = 16

	// Each change is reported reportRepeats times with reportPause in between, because packets get lost when
	// many nodes report at once.
	reportRepeats = 3
	reportPause   = 300 * time.Millisecond
)

// SendReports sends this node's epoch state to the keepers whenever it changes, so that a rotating keeper does
// not have to poll. It returns when the node closes.
func (r *Rotator) SendReports() {
	pause := time.NewTimer(0)
	defer pause.Stop()
	left := 0
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-r.epochsToReport:
			left = reportRepeats
		case <-pause.C:
		}
		if left == 0 {
			continue
		}
		left--
		r.reportState()
		pause.Reset(reportPause)
	}
}

func (r *Rotator) reportState() {
	sent := 0
	for _, p := range r.config.Members.Peers() {
		if r.config.Roster.IsKeeper(p) && sent < maxReportRecipients {
			sent++
			_ = r.transport.ReportState(p)
		}
	}
}

// NoteReport wakes a rotation that waits for members to report their epoch state.
func (r *Rotator) NoteReport() { pace.WakeLoop(r.progress) }

// storeStatements applies the epoch statements of a packet. If they announce an unknown epoch, it fetches the
// secret from the sender over a stream.
func (r *Rotator) storeStatements(from *guard.Peer, items [][]byte) {
	if wanted := r.ledger.Learn(items); len(wanted) > 0 {
		r.catchUp(from, wanted)
	}
}

// catchUp syncs with a member to fetch missing epochs. Calls run one at a time, because one sync may make the next
// unnecessary. After a failure it pauses, so that a member cannot cause a flood of connections and log lines.
func (r *Rotator) catchUp(from *guard.Peer, wanted []wire.SecretRequest) {
	if !r.transport.CanDial(from) && r.catchUpFromOthers(wanted) {
		return
	}
	if err := r.syncWith(r.ctx, from); err != nil {
		r.config.Logger.Warn("cannot fetch an epoch", slog.Uint64("epoch", wanted[0].Number),
			slog.String("node", string(from.Name)), slog.Any("error", err))
		retry.Sleep(r.ctx, time.Second)
	}
}

// missedEpochSources is the number of members that FetchMissedEpochs asks. One member may have missed the epochs too.
const missedEpochSources = 3

// FetchMissedEpochs syncs with random members, which send the statements and epochs that this node lacks.
func (r *Rotator) FetchMissedEpochs() { r.syncRandomMembers(r.ctx, 0, missedEpochSources) }

// catchUpAttempts is the maximum number of syncs in catchUpFromOthers. The first members that it asks may not
// have the epoch yet.
const catchUpAttempts = 6

// catchUpFromOthers fetches missing epochs from random members, for the case that the announcing member cannot be
// dialled. It returns false if no member can be dialled. If all attempts fail, a later sync delivers the epoch.
func (r *Rotator) catchUpFromOthers(wanted []wire.SecretRequest) bool {
	others := slices.DeleteFunc(slices.Clone(r.config.Members.Peers()), func(p *guard.Peer) bool {
		return !r.transport.CanDial(p)
	})
	pause := 50 * time.Millisecond
	for try := 0; try < catchUpAttempts && len(others) > 0 && retry.Sleep(r.ctx, pause); try++ {
		_ = r.syncWith(r.ctx, others[rand.IntN(len(others))]) // on error, try another member
		if r.ledger.State().HighestEpoch >= wanted[0].Number {
			break
		}
		pause *= 2
	}
	return len(others) > 0
}

// recentRevocationAge is the age up to which a revocation may still be spreading by gossip.
const recentRevocationAge = time.Minute

// GossipRevocations gossips pairs of revocation and credential that are new to this node. A node without live peers is
// joining, and receives the whole history of its cluster. It gossips only the recent revocations. Other nodes gossip
// old revocations too, because these may come from the other side of a partition.
func (r *Rotator) GossipRevocations(items [][]byte) {
	isJoining, now := r.config.Members.Count() <= 1, r.config.Clock.Cluster()
	for pair := range slices.Chunk(items, 2) {
		signed, err := wire.ParseRevocation(pair[0])
		if isOld := err == nil && now.Sub(signed.IssuedAt) > recentRevocationAge; !isJoining || !isOld {
			r.config.RevocationQueue.Spread(pair...)
		}
	}
}
