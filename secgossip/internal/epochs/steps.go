package epochs

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// The steps of a rotation one at a time, for an operator who wants to look in
// between. Each is as durable as the whole, and the next rotation goes on from
// wherever they were left.

// ErrStep says that an epoch cannot take a step: it is not held, or its life is at
// another point.
var ErrStep = errors.New("not possible for this epoch")

// reasonByHand is the reason of an epoch that waits for its operator: until the next rotation
// is due no keeper uses it by itself, or removes the one before it.
const reasonByHand = "by hand"

// Install makes a new epoch, or takes one that nobody uses yet, and has every live
// node fetch it. Errors: those of Rotate.
func (r *Rotator) Install(ctx context.Context, report func(Progress)) (Rotation, error) {
	return r.takeEpochStep(func() (Rotation, error) {
		begin, install, err := r.Begin(reasonByHand)
		if err != nil {
			return Rotation{}, err
		}
		reached, _ := r.Distribute(ctx, install, StepInstalled, report, HasInstalled(begin.Number))
		return r.stepDone(begin.Number, reached), nil
	})
}

// Use has every live node seal with an installed epoch, 0 being the highest. Errors:
// those of Rotate, ErrStep.
func (r *Rotator) Use(ctx context.Context, number uint64, report func(Progress)) (Rotation, error) {
	return r.takeEpochStep(func() (Rotation, error) {
		highest, primary := r.epochNumbers()
		if number == 0 {
			number = highest
		}
		install, ok := r.config.Ledger.VerifiedInstall(number, r.config.Clock.Cluster())
		switch {
		case !ok:
			return Rotation{}, fmt.Errorf("%w: epoch %d is not held here", ErrStep, number)
		case number <= primary:
			return Rotation{}, fmt.Errorf("%w: epoch %d is active, and an older one cannot be activated", ErrStep, primary)
		}
		use, err := r.signAndApply(install.Statement, wire.ActionUse)
		if err != nil {
			return Rotation{}, err
		}
		reached, _ := r.Distribute(ctx, use, StepUsing, report, isUsing(number))
		done := r.stepDone(number, reached)
		done.Previous = primary
		return done, nil
	})
}

// Remove has every live node forget an epoch that none of them seals with any more.
// Errors: those of Rotate, ErrStep, which names who still needs it.
func (r *Rotator) Remove(ctx context.Context, number uint64, report func(Progress)) (Rotation, error) {
	return r.takeEpochStep(func() (Rotation, error) {
		primary := r.config.Keyring.Keyring().Primary().Number
		epoch, held := r.config.Keyring.Keyring().Get(number)
		switch {
		case !held:
			return Rotation{}, fmt.Errorf("%w: epoch %d is not held here", ErrStep, number)
		case number >= primary:
			return Rotation{}, fmt.Errorf("%w: epoch %d is in use or is yet to be", ErrStep, number)
		}
		if behind := r.laggingMembers(ctx, primary); len(behind) > 0 {
			return Rotation{}, fmt.Errorf("%w: epoch %d is needed by %s", ErrStep, number, strings.Join(behind, ", "))
		}
		remove, err := r.signAndApply(r.removeStatement(epoch), wire.ActionRemove)
		if err != nil {
			return Rotation{}, err
		}
		reached, behind := r.Distribute(ctx, remove, StepRemoved, report, hasRemoved(number))
		done := r.stepDone(number, reached)
		done.Previous, done.Removed = number, !behind
		return done, nil
	})
}

// takeEpochStep runs a step, or all of them, where that may be: on a keeper, and one at a time.
func (r *Rotator) takeEpochStep(take func() (Rotation, error)) (Rotation, error) {
	if err := r.needKeeper(); err != nil {
		return Rotation{}, err
	}
	if err := r.needEpoch(); err != nil {
		return Rotation{}, err
	}
	if err := r.config.Clock.Check(); err != nil {
		return Rotation{}, err
	}
	if !r.rotateMu.TryLock() {
		return Rotation{}, ErrRotating
	}
	defer r.rotateMu.Unlock()
	r.signMu.Lock()
	defer r.signMu.Unlock()
	return take()
}

func (r *Rotator) stepDone(number uint64, reached map[pki.Name]bool) Rotation {
	done := Rotation{Epoch: number, Using: len(reached) + 1, Missing: r.missingMembers(reached)}
	if epoch, ok := r.config.Keyring.Keyring().Get(number); ok {
		done.Fingerprint = epoch.Secret.Fingerprint()
	}
	return done
}

// laggingMembers names the live members that do not seal with an epoch or a later one, after
// bringing them up to date if that is possible.
func (r *Rotator) laggingMembers(ctx context.Context, number uint64) (names []string) {
	peers := r.config.Members.Peers()
	done := make(map[pki.Name]bool)
	for _, name := range r.syncAll(ctx, peers, isUsing(number)) {
		done[name] = true
	}
	for _, p := range peers {
		if !done[p.Name] {
			names = append(names, string(p.Name))
		}
	}
	return names
}
