package epochs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/ledger"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// ErrNotKeeper says that this node may not start epochs. Ask a keeper.
var ErrNotKeeper = errors.New("this node is not a keeper")

// ErrRotating says that a rotation is under way on this node.
var ErrRotating = errors.New("a rotation is under way")

// ErrNoEpoch says that this node has no epoch yet, so it cannot know which one comes
// next.
var ErrNoEpoch = errors.New("this node has no epoch yet; it fetches one from the first member it meets")

// Step is how far a node has come in a rotation.
type Step string

// The steps of a rotation.
const (
	StepInstalled Step = "installed"
	StepUsing     Step = "using"
	StepRemoved   Step = "removed"
)

// Progress is one node having reached one step.
type Progress struct {
	Node string
	Step Step
}

// Rotation says how a rotation ended.
type Rotation struct {
	Epoch       uint64 // the new epoch
	Previous    uint64 // the one before
	Fingerprint string // of the new epoch
	Using       int    // nodes that seal with the new epoch, this one included
	// Missing are the members that do not use it, by name: live ones that did
	// not follow, and failed ones. All of them fetch it when they next meet
	// anybody.
	Missing []string
	Removed bool // whether the previous epoch is gone
}

// RotateDeadline bounds each step of a rotation; after it the nodes that did not
// follow are named.
const RotateDeadline = 20 * time.Second

// Rotate makes a new epoch and carries it through its life: every live node
// installs it, every live node seals with it, then the old one is removed. It
// tells report of each step, which must not block.
//
// While a live node does not follow, the old epoch stays, so that nothing it
// sends is lost. Errors: ErrNotKeeper, ErrRotating, or that of our
// own keyring; the rotation may then be started again.
func (r *Rotator) Rotate(ctx context.Context, report func(Progress)) (Rotation, error) {
	return r.rotateBecause(ctx, "operator", report)
}

// rotateBecause is Rotate, for a reason that the statement gives.
func (r *Rotator) rotateBecause(ctx context.Context, reason string, report func(Progress)) (Rotation, error) {
	return r.takeEpochStep(func() (Rotation, error) { return r.runAllSteps(ctx, reason, report) })
}

// runAllSteps is a whole rotation.
func (r *Rotator) runAllSteps(ctx context.Context, reason string, report func(Progress)) (Rotation, error) {
	old := r.config.Keyring.Keyring().Primary()
	retire := r.removeStatement(old)
	begin, install, err := r.Begin(reason)
	if err != nil {
		return Rotation{}, err
	}
	rotation := Rotation{Epoch: begin.Number, Previous: old.Number}
	if epoch, ok := r.config.Keyring.Keyring().Get(begin.Number); ok {
		rotation.Fingerprint = epoch.Secret.Fingerprint()
	}
	r.Distribute(ctx, install, StepInstalled, report, HasInstalled(begin.Number))
	if err := ctx.Err(); err != nil {
		return rotation, err // nobody is made to use what nobody may have
	}
	begin.Reason = reason // it may have been begun by hand, and then an operator would have to finish it
	use, err := r.signAndApply(begin, wire.ActionUse)
	if err != nil {
		return rotation, err
	}
	reached, behind := r.Distribute(ctx, use, StepUsing, report, isUsing(begin.Number))
	rotation.Using, rotation.Missing = len(reached)+1, r.missingMembers(reached)
	if behind {
		return rotation, nil
	}
	remove, err := r.signAndApply(retire, wire.ActionRemove)
	if err != nil {
		return rotation, err
	}
	_, behind = r.Distribute(ctx, remove, StepRemoved, report, hasRemoved(old.Number))
	rotation.Removed = !behind
	return rotation, nil
}

// removeStatement is what is said to remove an epoch.
func (r *Rotator) removeStatement(old keyring.Epoch) wire.Statement {
	return wire.Statement{
		Number:     old.Number,
		Previous:   r.config.Ledger.PreviousDigest(old.Number),
		Commitment: old.Secret.Commitment(),
		Reason:     "rotated",
	}
}

// missingMembers names the members that are not in reached and did not leave.
func (r *Rotator) missingMembers(reached map[pki.Name]bool) []string {
	var names []string
	for _, name := range r.config.Members.ExpectedNames() {
		if !reached[pki.Name(name)] {
			names = append(names, name)
		}
	}
	return names
}

// Begin makes a new epoch and installs it here, or continues with one that an earlier
// rotation left unused. It returns what members are told about it from then on, and the
// statement that installs it.
func (r *Rotator) Begin(reason string) (wire.Statement, *ledger.Statement, error) {
	sum, named := r.config.Revocations.NamedRevocations(r.config.Clock.Cluster())
	// One that was begun before the last revocation may be with whom that is about.
	if install, ok := r.config.Ledger.UnusedInstall(r.config.Clock.Cluster()); ok && install.Revoked == sum && install.Number > r.config.Ledger.HighestRevoked() {
		return install.Statement, install, nil
	}
	highest := r.config.Ledger.State().Highest
	secret, err := keyring.NewSecret()
	if err != nil {
		return wire.Statement{}, nil, err
	}
	said := wire.Statement{
		Number:     r.config.Ledger.NextNumber(),
		Previous:   r.config.Ledger.InstallDigest(highest),
		Commitment: secret.Commitment(),
		Reason:     reason,
		Revoked:    sum,
		Named:      named,
	}
	install, err := r.signStatement(said, wire.ActionInstall)
	if err == nil {
		err = r.config.Ledger.Begin(install, secret)
	}
	if err != nil {
		secret.Destroy()
		return wire.Statement{}, nil, err
	}
	return said, install, nil
}

// signStatement makes a statement of ours.
func (r *Rotator) signStatement(s wire.Statement, action wire.Action) (*ledger.Statement, error) {
	s.Action, s.Keeper, s.Issued = action, string(r.config.Name), r.config.Clock.Cluster()
	if action != wire.ActionInstall {
		s.Revoked, s.Named = [wire.RevokedSize]byte{}, nil
	}
	raw, err := wire.SignStatement(r.config.Signing, r.config.Trust.Cluster(), s)
	if err != nil {
		return nil, err
	}
	return ledger.VerifyStatement(r.config.Trust, raw, r.config.Credential(), r.config.Clock.Cluster())
}

// signAndApply signs a statement and applies it here first.
func (r *Rotator) signAndApply(s wire.Statement, action wire.Action) (*ledger.Statement, error) {
	signed, err := r.signStatement(s, action)
	if err != nil {
		return nil, err
	}
	if err := r.config.Ledger.Apply(signed); err != nil {
		return nil, err
	}
	return signed, nil
}

// How far a member must be for a step to be done.
func HasInstalled(number uint64) func(transport.State) bool {
	return func(s transport.State) bool { return s.Highest >= number }
}

func isUsing(number uint64) func(transport.State) bool {
	return func(s transport.State) bool { return s.Primary >= number }
}

func hasRemoved(number uint64) func(transport.State) bool {
	return func(s transport.State) bool { return s.Lowest > number }
}

// Distribute spreads a statement and waits for every live member to say that it is done, or for
// the deadline. A member that does not say so in time is brought up to date by stream. It
// returns the others that are done, and whether a live one is not.
func (r *Rotator) Distribute(ctx context.Context, s *ledger.Statement, step Step, report func(Progress), done func(transport.State) bool) (reached map[pki.Name]bool, behind bool) {
	ctx, cancel := context.WithTimeout(ctx, RotateDeadline)
	defer cancel()
	payload := r.config.EpochQueue.Spread(s.Raw, s.Credential)
	told := make(map[pki.Name]bool)
	report(Progress{Node: string(r.config.Name), Step: step})
	reached = make(map[pki.Name]bool)
	reach := func(name pki.Name) {
		reached[name] = true
		report(Progress{Node: string(name), Step: step})
	}
	quiet := time.NewTimer(reportWithin)
	defer quiet.Stop()
	for {
		before := len(reached)
		var waiting []*guard.Peer
		for _, p := range r.config.Members.Peers() {
			switch {
			case reached[p.Name]:
			case done(r.transport.Seen(p).Said):
				reach(p.Name)
			default:
				waiting = append(waiting, p)
			}
		}
		if len(waiting) == 0 || ctx.Err() != nil {
			return reached, len(waiting) > 0
		}
		if len(reached) > before {
			quiet.Reset(reportWithin)
		}
		r.sendStatement(waiting, told, payload)
		select {
		case <-ctx.Done():
		case <-r.progress:
		case <-quiet.C:
			// A member that cannot be dialled fetches the secret from other members, and reports that by a packet.
			waiting = slices.DeleteFunc(waiting, func(p *guard.Peer) bool { return !r.transport.Dials(p) })
			for _, name := range r.syncAll(ctx, waiting, done) {
				reach(name)
			}
			quiet.Reset(retryStep)
		}
	}
}

// sendStatement sends a statement to members that are not done, until maxTold of them have been told.
// Gossip gets to the others, and to those whose datagram was lost.
func (r *Rotator) sendStatement(waiting []*guard.Peer, told map[pki.Name]bool, payload []byte) {
	left := maxDirectSends
	for _, p := range waiting {
		if told[p.Name] {
			left--
		}
	}
	for _, p := range waiting {
		if left > 0 && !told[p.Name] {
			left--
			told[p.Name] = true
			_ = r.transport.Send(p, wire.PacketEpochs, payload)
		}
	}
}

// announceStatement tells all members of a statement for which nobody waits.
func (r *Rotator) announceStatement(s *ledger.Statement) {
	payload := r.config.EpochQueue.Spread(s.Raw, s.Credential)
	for _, p := range r.config.Members.Peers() {
		_ = r.transport.Send(p, wire.PacketEpochs, payload)
	}
}

const (
	// maxDirectSends is how many members a keeper tells itself before the first of them have followed. Of
	// an install each of them fetches the secret from it at once.
	maxDirectSends = 128

	// reportWithin is how long nobody says that it has followed before all who have
	// not are asked. Fetching a secret takes six round trips.
	reportWithin = time.Second

	// retryStep is the pause before asking again the members that are behind.
	retryStep = 200 * time.Millisecond
)

// Rehearsal says whom a rotation would reach.
type Rehearsal struct {
	Epoch    uint64 // the number the new epoch would get
	Previous uint64
	Reached  []string
	Missing  []string // known, not left, and not reached now
}

// Rehearse changes nothing and asks every member whether it would follow.
func (r *Rotator) Rehearse(ctx context.Context) (Rehearsal, error) {
	if err := errors.Join(r.needKeeper(), r.needEpoch()); err != nil {
		return Rehearsal{}, err
	}
	state := r.config.Ledger.State()
	all := Rehearsal{Epoch: state.Highest + 1, Previous: state.Primary, Reached: []string{string(r.config.Name)}}
	reached := make(map[pki.Name]bool)
	peers := slices.Clone(r.config.Members.Peers())
	for _, p := range peers {
		if r.transport.Seen(p).Way == wire.WayForwarded {
			reached[p.Name] = true
			all.Reached = append(all.Reached, string(p.Name))
		}
	}
	peers = slices.DeleteFunc(peers, func(p *guard.Peer) bool { return reached[p.Name] })
	for _, name := range r.syncAll(ctx, peers, func(transport.State) bool { return true }) {
		reached[name] = true
		all.Reached = append(all.Reached, string(name))
	}
	all.Missing = r.missingMembers(reached)
	return all, nil
}

const (
	// syncWorkers is how many members are brought up to date at once.
	syncWorkers = 16

	// syncTimeout bounds one exchange with one member.
	syncTimeout = 10 * time.Second
)

// syncAll syncs with each peer and returns the names of those that are done.
func (r *Rotator) syncAll(ctx context.Context, peers []*guard.Peer, done func(transport.State) bool) []pki.Name {
	var mu sync.Mutex
	var names []pki.Name
	var group sync.WaitGroup
	slots := make(chan struct{}, syncWorkers)
	for _, p := range peers {
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, syncTimeout)
			defer cancel()
			state, err := r.transport.Sync(ctx, memberlist.Address{Name: string(p.Name)})
			if err != nil || !done(state) {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			names = append(names, p.Name)
		})
	}
	group.Wait()
	slices.Sort(names)
	return names
}

// needKeeper is ErrNotKeeper with the names of those to ask instead.
func (r *Rotator) needKeeper() error {
	if r.IsKeeper() {
		return nil
	}
	return fmt.Errorf("%w; keepers are: %s", ErrNotKeeper, strings.Join(r.keepers(), ", "))
}

func (r *Rotator) needEpoch() error {
	if r.config.Ledger.State().Primary == 0 {
		return ErrNoEpoch
	}
	return nil
}

func (r *Rotator) IsKeeper() bool {
	p := r.config.Roster.Get(r.config.Name)
	return p != nil && p.Credential.HasRole(pki.RoleKeeper) && !r.config.Roster.Revoked(p)
}

// keepers names the live keepers, for an operator.
func (r *Rotator) keepers() []string {
	if names := r.liveKeepers(); len(names) > 0 {
		return names
	}
	return []string{"not in sight"}
}

// liveKeepers names the live keepers other than us.
func (r *Rotator) liveKeepers() []string {
	var names []string
	for _, p := range r.config.Members.Peers() {
		if p.Credential.HasRole(pki.RoleKeeper) {
			names = append(names, string(p.Name))
		}
	}
	return names
}
