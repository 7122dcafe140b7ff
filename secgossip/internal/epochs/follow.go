package epochs

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Follow passes the current epochs of the keyring to the transport. Calls are serialized, because a stale
// list would remove an epoch, and the transport never accepts a removed epoch again.
func (r *Rotator) Follow() {
	r.followMu.Lock()
	defer r.followMu.Unlock()
	ring := r.config.Keyring.Keyring()
	held := make(map[uint64]seal.EpochSecret)
	for _, info := range ring.List() {
		if epoch, ok := ring.Get(info.Number); ok {
			held[info.Number] = epoch.Secret
		}
	}
	primary := r.config.Ledger.State().Primary
	if r.lastPrimary != 0 && r.lastPrimary != primary {
		r.rotations.Add(1)
	}
	if r.lastPrimary != primary {
		r.inUse.Store(&epochInUse{primary, time.Now()})
	}
	r.notifyEpochChanges(ring.List(), r.lastPrimary, primary)
	r.lastPrimary = primary
	r.transport.SetEpochs(primary, held)
	wakeReader(r.epochsToReport)
	wakeReader(r.epochsToKeep)
}

// UsedSince returns when this node switched to its primary epoch, or the zero time if it has no epoch.
func (r *Rotator) UsedSince() time.Time {
	if inUse := r.inUse.Load(); inUse != nil {
		return inUse.startedAt
	}
	return time.Time{}
}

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

// notifyEpochChanges calls Config.OnEvent for each change since the previous call. The first call only
// records the initial epochs.
func (r *Rotator) notifyEpochChanges(list []keyring.EpochInfo, before, primary uint64) {
	now := make(map[uint64]Event)
	var news []Event
	add := func(e Event, action Action) {
		e.Action = action
		news = append(news, e)
	}
	for _, info := range list {
		install, _ := r.config.Ledger.InstallStatement(info.Number)
		e := Event{Number: info.Number, Reason: install.Reason, Keeper: install.Keeper, Fingerprint: info.Fingerprint}
		now[info.Number] = e
		told, held := r.lastEpochs[info.Number]
		if !held || told.Fingerprint != e.Fingerprint { // another keeper's epoch may have replaced this number
			add(e, Install)
		}
	}
	if e, held := now[primary]; held && (before != primary || r.lastEpochs[primary].Fingerprint != e.Fingerprint) {
		add(e, Use)
	}
	for _, number := range slices.Sorted(maps.Keys(r.lastEpochs)) {
		if _, held := now[number]; !held {
			add(r.lastEpochs[number], Remove)
		}
	}
	first := r.lastEpochs == nil
	r.lastEpochs = now
	if first {
		return
	}
	for _, e := range news {
		r.config.OnEvent(e)
	}
}

const (
	// maxReports is the maximum number of keepers that receive this node's epoch state. A cluster usually has
	// three keepers, and a keeper without a report asks for the state.
	maxReports = 16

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
		if p.Credential.HasRole(pki.RoleKeeper) && sent < maxReports {
			sent++
			_ = r.transport.ReportState(p)
		}
	}
}

// NoteReport wakes a rotation that waits for members to report their epoch state.
func (r *Rotator) NoteReport() { wakeReader(r.progress) }

// PassOn gossips new epoch statements. items holds pairs of statement and credential.
func (r *Rotator) PassOn(items [][]byte) {
	for i := 0; i+1 < len(items); i += 2 {
		r.config.EpochQueue.Spread(items[i], items[i+1])
	}
}

// storeStatements applies the epoch statements of a packet. If they announce an unknown epoch, it fetches the
// secret from the sender over a stream.
func (r *Rotator) storeStatements(from *guard.Peer, items [][]byte) {
	if wanted := r.config.Ledger.Learn(items); len(wanted) > 0 {
		r.catchUp(from, wanted)
	}
}

// catchUp syncs with a member to fetch missing epochs. Calls run one at a time, because one sync may make the
// next unnecessary. After a failure it pauses, so that a member cannot cause a flood of connections and log
// lines.
func (r *Rotator) catchUp(from *guard.Peer, wanted []wire.SecretRequest) {
	if !r.transport.CanDial(from) && r.catchUpElsewhere(wanted) {
		return
	}
	ctx, cancel := context.WithTimeout(r.ctx, syncTimeout)
	defer cancel()
	if _, err := r.transport.Sync(ctx, memberlist.Address{Name: string(from.Name)}); err != nil {
		r.config.Logger.Warn("cannot fetch an epoch", slog.Uint64("epoch", wanted[0].Number),
			slog.String("node", string(from.Name)), slog.Any("error", err))
		retry.Sleep(r.ctx, time.Second)
	}
}

// catchUpAttempts is the maximum number of syncs in catchUpElsewhere. The first members that it asks may not
// have the epoch yet.
const catchUpAttempts = 6

// catchUpElsewhere fetches missing epochs from random members, for the case that the announcing member cannot
// be dialled. It returns false if no member can be dialled. If all attempts fail, a later sync delivers the
// epoch.
func (r *Rotator) catchUpElsewhere(wanted []wire.SecretRequest) bool {
	others := slices.DeleteFunc(slices.Clone(r.config.Members.Peers()), func(p *guard.Peer) bool { return !r.transport.CanDial(p) })
	pause := 50 * time.Millisecond
	for try := 0; try < catchUpAttempts && len(others) > 0 && retry.Sleep(r.ctx, pause); try++ {
		ctx, cancel := context.WithTimeout(r.ctx, syncTimeout)
		_, _ = r.transport.Sync(ctx, memberlist.Address{Name: string(others[rand.IntN(len(others))].Name)}) // on error, try another member
		cancel()
		if highest, _ := r.epochNumbers(); highest >= wanted[0].Number {
			break
		}
		pause *= 2
	}
	return len(others) > 0
}

// epochNumbers returns the numbers of the highest stored epoch and the primary epoch.
func (r *Rotator) epochNumbers() (highest, primary uint64) {
	state := r.config.Ledger.State()
	return state.Highest, state.Primary
}
