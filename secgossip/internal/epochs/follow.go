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

// Follow makes the transport follow the keyring. One caller at a time: an
// older view of the keyring that came last would take an epoch from the
// transport, which never takes that one back.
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

// UsedSince returns when this node began to use its epoch; the zero time if it has none.
func (r *Rotator) UsedSince() time.Time {
	if inUse := r.inUse.Load(); inUse != nil {
		return inUse.since
	}
	return time.Time{}
}

// Action is a step of an epoch's life, as a node takes it.
type Action string

// The actions, in the order of that life.
const (
	Install Action = "install"
	Use     Action = "use"
	Remove  Action = "remove"
)

// Event says which step of which epoch this node has taken. It shows no key.
type Event struct {
	Number      uint64
	Action      Action
	Reason      string // why the epoch was made, as its keeper said; empty if that is not known
	Keeper      string // who made it
	Fingerprint string
}

// notifyEpochChanges tells the observer what is other than when it was last told. What a node
// has when it starts is no news.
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
		if !held || told.Fingerprint != e.Fingerprint { // of two keepers' epochs of one number it is the other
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
	// maxReports bounds the keepers that are told how far we are. A cluster has
	// three; one that is not told asks.
	maxReports = 16

	// Each change is told so often, with pauses, because of the datagrams of many
	// nodes some are lost.
	reportRepeats = 3
	reportPause   = 300 * time.Millisecond
)

// reportLoop tells the keepers how far we are whenever that changes, so that a keeper that
// rotates need not ask.
func (r *Rotator) reportLoop() {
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
			_ = r.transport.Report(p)
		}
	}
}

// NoteReport wakes a rotation that waits for members to follow.
func (r *Rotator) NoteReport() { wakeReader(r.progress) }

// PassOn spreads statements that were news to us.
func (r *Rotator) PassOn(items [][]byte) {
	for i := 0; i+1 < len(items); i += 2 {
		r.config.EpochQueue.Spread(items[i], items[i+1])
	}
}

// ReceiveStatements queues statements from a packet. When they announce an epoch that we lack, its
// secret is fetched by stream from the member that sent them.
func (r *Rotator) ReceiveStatements(from *guard.Peer, _ wire.PacketType, items [][]byte) {
	if len(items)%2 != 0 {
		r.statementsBad.Add(1)
		return
	}
	if !r.statements.Add(from.Name, receivedStatements{from, items}) { // they come again, and every stream brings them too
		r.statementsBad.Add(1)
	}
}

// receivedStatements is epoch statements and who passed them on.
type receivedStatements struct {
	from  *guard.Peer
	items [][]byte
}

// statementQueue bounds the statements that wait for their signatures to be
// checked and, rarely, for the disk.
const statementQueue = 64

// statementLoop learns from packets, away from the goroutine that receives them.
func (r *Rotator) statementLoop() {
	for {
		select {
		case <-r.ctx.Done():
			return
		case sent := <-r.statements.Waiting():
			t := r.statements.Taken(sent)
			if wanted := r.config.Ledger.Learn(t.items); len(wanted) > 0 {
				r.catchUp(t.from, wanted)
			}
		}
	}
}

// catchUp syncs with a member that knows more than we do. One at a time: what
// one sync brings, the next need not. After a failure it pauses, so that nobody
// can make us dial and log without end.
func (r *Rotator) catchUp(from *guard.Peer, wanted []wire.SecretRequest) {
	if !r.transport.Dials(from) && r.catchUpElsewhere(wanted) {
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

// catchUpAttempts is how often other members are asked for an epoch. At first they may lack it too.
const catchUpAttempts = 6

// catchUpElsewhere syncs with other members than the one that has told of an epoch, because that one cannot be
// dialled. It is false if no other can be. If all of them lack the epoch, the next sync brings it.
func (r *Rotator) catchUpElsewhere(wanted []wire.SecretRequest) bool {
	others := slices.DeleteFunc(slices.Clone(r.config.Members.Peers()), func(p *guard.Peer) bool { return !r.transport.Dials(p) })
	pause := 50 * time.Millisecond
	for try := 0; try < catchUpAttempts && len(others) > 0 && retry.Sleep(r.ctx, pause); try++ {
		ctx, cancel := context.WithTimeout(r.ctx, syncTimeout)
		_, _ = r.transport.Sync(ctx, memberlist.Address{Name: string(others[rand.IntN(len(others))].Name)}) // another is next
		cancel()
		if highest, _ := r.epochNumbers(); highest >= wanted[0].Number {
			break
		}
		pause *= 2
	}
	return len(others) > 0
}

// epochNumbers returns the highest epoch held and the one in use.
func (r *Rotator) epochNumbers() (highest, primary uint64) {
	state := r.config.Ledger.State()
	return state.Highest, state.Primary
}
