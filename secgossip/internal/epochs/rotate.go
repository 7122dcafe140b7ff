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

// ErrNotKeeper is returned if an operation requires a keeper and this node is not a keeper.
var ErrNotKeeper = errors.New("this node is not a keeper")

// ErrRotating is returned if a rotation is already running on this node.
var ErrRotating = errors.New("a rotation is under way")

// ErrNoEpoch is returned if this node has no epoch yet and so cannot choose the next epoch number.
var ErrNoEpoch = errors.New("this node has no epoch yet; it fetches one from the first member it meets")

// Step is the stage that a node has reached in a rotation.
type Step string

// The steps of a rotation.
const (
	StepInstalled Step = "installed"
	StepUsing     Step = "using"
	StepRemoved   Step = "removed"
)

// Progress reports that a node has reached a step.
type Progress struct {
	Node string
	Step Step
}

// Rotation is the result of a rotation or of one of its steps.
type Rotation struct {
	Epoch       uint64 // number of the new epoch
	Previous    uint64 // number of the previous epoch
	Fingerprint string // fingerprint of the new epoch
	Using       int    // number of nodes that encrypt with the new epoch, including this node
	// Missing holds the sorted names of the members that do not use the new epoch, because they failed or did
	// not follow. They fetch the epoch in their next sync with any member.
	Missing []string
	Removed bool // whether all live nodes have removed the previous epoch
}

// RotateDeadline limits each step of a rotation. Nodes that have not followed by then are reported as
// missing.
const RotateDeadline = 20 * time.Second

// Rotate replaces the gossip key in three steps. All live nodes install a new epoch, then encrypt with it,
// and then remove the old epoch. Rotate calls report for each node and step, and report must not block.
//
// If a live node does not follow, the old epoch stays, so that the packets of that node can still be
// decrypted. The errors include ErrNotKeeper, ErrNoEpoch, ErrRotating and errors of the local keyring. After
// an error, Rotate may be called again.
func (r *Rotator) Rotate(ctx context.Context, report func(Progress)) (Rotation, error) {
	return r.rotateBecause(ctx, "operator", report)
}

// rotateBecause is like Rotate, but puts the given reason into the statements.
func (r *Rotator) rotateBecause(ctx context.Context, reason string, report func(Progress)) (Rotation, error) {
	return r.takeEpochStep(func() (Rotation, error) { return r.runAllSteps(ctx, reason, report) })
}

// runAllSteps runs the install, use and remove steps of a rotation.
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
		return rotation, err // do not activate an epoch that members may lack
	}
	begin.Reason = reason // a resumed manual rotation must not wait for an operator again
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
	_, behind = r.Distribute(ctx, remove, StepRemoved, report, hasRemovedEpoch(old.Number))
	rotation.Removed = !behind
	return rotation, nil
}

// removeStatement returns the unsigned statement that removes an epoch.
func (r *Rotator) removeStatement(old keyring.Epoch) wire.Statement {
	return wire.Statement{
		Number:     old.Number,
		Previous:   r.config.Ledger.PreviousDigest(old.Number),
		Commitment: old.Secret.Commitment(),
		Reason:     "rotated",
	}
}

// missingMembers returns the names of the expected members that are not in reached.
func (r *Rotator) missingMembers(reached map[pki.Name]bool) []string {
	var names []string
	for _, name := range r.config.Members.ExpectedNames() {
		if !reached[pki.Name(name)] {
			names = append(names, name)
		}
	}
	return names
}

// Begin creates an epoch and installs it on this node, or resumes an unused epoch of an earlier rotation. It
// returns the template for further statements about the epoch, and the signed install statement.
func (r *Rotator) Begin(reason string) (wire.Statement, *ledger.Statement, error) {
	sum, named := r.config.Revocations.NamedRevocations(r.config.Clock.Cluster())
	// Do not resume an epoch from before the latest revocation, because the revoked node may have it.
	if install, ok := r.config.Ledger.UnusedInstall(r.config.Clock.Cluster()); ok && install.RevocationsDigest == sum && install.Number > r.config.Ledger.HighestRevoked() {
		return install.Statement, install, nil
	}
	highest := r.config.Ledger.State().Highest
	secret, err := keyring.NewSecret()
	if err != nil {
		return wire.Statement{}, nil, err
	}
	said := wire.Statement{
		Number:            r.config.Ledger.NextNumber(),
		Previous:          r.config.Ledger.InstallDigest(highest),
		Commitment:        secret.Commitment(),
		Reason:            reason,
		RevocationsDigest: sum,
		NamedRevocations:  named,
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

// signStatement signs s with the given action, this node's name and the cluster time.
func (r *Rotator) signStatement(s wire.Statement, action wire.Action) (*ledger.Statement, error) {
	s.Action, s.Keeper, s.Issued = action, string(r.config.Name), r.config.Clock.Cluster()
	if action != wire.ActionInstall {
		s.RevocationsDigest, s.NamedRevocations = [wire.RevocationsDigestSize]byte{}, nil
	}
	raw, err := wire.SignStatement(r.config.SigningKey, r.config.Trust.Cluster(), s)
	if err != nil {
		return nil, err
	}
	return ledger.VerifyStatement(r.config.Trust, raw, r.config.Credential(), r.config.Clock.Cluster())
}

// signAndApply signs a statement and applies it to the local ledger.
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

// HasInstalled returns a function that reports whether a member has installed the given epoch or a later
// epoch.
func HasInstalled(number uint64) func(transport.State) bool {
	return func(s transport.State) bool { return s.Highest >= number }
}

func isUsing(number uint64) func(transport.State) bool {
	return func(s transport.State) bool { return s.Primary >= number }
}

func hasRemovedEpoch(number uint64) func(transport.State) bool {
	return func(s transport.State) bool { return s.Lowest > number }
}

// Distribute gossips a statement and waits until done is true for all live members, for at most
// RotateDeadline. It syncs with members that do not report in time. It returns the other members that are
// done, and whether any live member is not done.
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
			case done(r.transport.PeerStatus(p).State):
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
			waiting = slices.DeleteFunc(waiting, func(p *guard.Peer) bool { return !r.transport.CanDial(p) })
			for _, name := range r.syncAll(ctx, waiting, done) {
				reach(name)
			}
			quiet.Reset(retryStep)
		}
	}
}

// sendStatement sends a statement directly to waiting members, so that at most maxDirectSends of them have it
// outstanding. Gossip reaches the remaining members and covers lost packets.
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

// announceStatement sends a statement to all members and does not wait for their reports.
func (r *Rotator) announceStatement(s *ledger.Statement) {
	payload := r.config.EpochQueue.Spread(s.Raw, s.Credential)
	for _, p := range r.config.Members.Peers() {
		_ = r.transport.Send(p, wire.PacketEpochs, payload)
	}
}

const (
	// maxDirectSends is the maximum number of members that have received a statement directly and not yet
	// followed it. After an install statement, all these members fetch the secret from the keeper at once.
	maxDirectSends = 128

	// reportWithin is how long a keeper waits without progress before it syncs with the remaining members.
	// Fetching a secret takes six round trips.
	reportWithin = time.Second

	// retryStep is the pause before the next sync with the members that are behind.
	retryStep = 200 * time.Millisecond
)

// Rehearsal is the result of a dry run of a rotation.
type Rehearsal struct {
	Epoch    uint64 // number that the new epoch would get
	Previous uint64
	Reached  []string
	Missing  []string // members that have not left and were not reached
}

// Rehearse checks which members a rotation would reach. It does not create an epoch.
func (r *Rotator) Rehearse(ctx context.Context) (Rehearsal, error) {
	if err := errors.Join(r.needKeeper(), r.needEpoch()); err != nil {
		return Rehearsal{}, err
	}
	state := r.config.Ledger.State()
	all := Rehearsal{Epoch: state.Highest + 1, Previous: state.Primary, Reached: []string{string(r.config.Name)}}
	reached := make(map[pki.Name]bool)
	peers := slices.Clone(r.config.Members.Peers())
	for _, p := range peers {
		if r.transport.PeerStatus(p).Route == wire.RouteForwarded {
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
	// syncWorkers is the maximum number of concurrent syncs in syncAll.
	syncWorkers = 16

	// syncTimeout limits one sync with one member.
	syncTimeout = 10 * time.Second
)

// syncAll syncs with all peers and returns the sorted names of the peers whose state satisfies done.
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

// needKeeper returns nil on a keeper. On other nodes it returns ErrNotKeeper with the names of the live
// keepers.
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

// IsKeeper reports whether this node has the keeper role and is not revoked.
func (r *Rotator) IsKeeper() bool {
	p := r.config.Roster.Get(r.config.Name)
	return p != nil && p.Credential.HasRole(pki.RoleKeeper) && !r.config.Roster.IsRevoked(p)
}

// keepers returns the names of the live keepers for an error message, or a placeholder if there are none.
func (r *Rotator) keepers() []string {
	if names := r.liveKeepers(); len(names) > 0 {
		return names
	}
	return []string{"not reachable"}
}

// liveKeepers returns the names of the live keepers other than this node.
func (r *Rotator) liveKeepers() []string {
	var names []string
	for _, p := range r.config.Members.Peers() {
		if p.Credential.HasRole(pki.RoleKeeper) {
			names = append(names, string(p.Name))
		}
	}
	return names
}
