package evictions

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/secgossip"
)

// FollowUp advances the cases that wait for a live keeper. One goroutine calls it every few seconds.
func (t *Tracker) FollowUp(ctx context.Context) {
	if err := t.advanceCases(ctx); t.reminder.IsDue(err, time.Now()) && err != nil && ctx.Err() == nil {
		t.config.Logger.Warn("cannot follow up on an eviction", "error", err)
	}
}

func (t *Tracker) advanceCases(ctx context.Context) error {
	cases := t.dropClosedCases()
	if len(cases) == 0 {
		return nil
	}
	var members enrollments.List
	var live []string
	for _, m := range t.config.Node.Members() {
		members = append(members, EnrollmentOf(m))
		if m.Status.IsLive() {
			live = append(live, m.Name)
		}
	}
	hasNoLiveKeeper := func(c *openCase) bool { return len(withoutNames(c.Keepers, live)) == len(c.Keepers) }
	cases = slices.DeleteFunc(cases, hasNoLiveKeeper)
	if len(cases) == 0 {
		return nil
	}
	all, silent, err := t.config.Fetch(ctx)
	if err != nil {
		return err
	}
	live = slices.DeleteFunc(live, func(name string) bool { return slices.Contains(silent, name) })
	for _, c := range slices.DeleteFunc(cases, hasNoLiveKeeper) {
		err = errors.Join(err, t.advanceCase(ctx, c, all.Merge(members...), live))
	}
	return err
}

// advanceCase evicts or names the new identities of a case, after the named keepers have sent their enrollments.
func (t *Tracker) advanceCase(ctx context.Context, c *openCase, all enrollments.List, answered []string) (err error) {
	stolen, doubtful := c.classify(all)
	keepers, confirmed := withoutNames(c.Keepers, answered), c.Confirmed
	stolen = t.filterUsable(stolen.Merge())
	if len(stolen) > 0 {
		var revoked secgossip.Revoked
		revoked, err = t.config.Node.RevokeAll(ctx, BuildRequests(stolen, t.filterUsable(all), c.Reason, time.Now()))
		// A confirmation of this pass does not prove that a keeper has the earlier revocations.
		unconfirmed := withoutNames(keepers, confirmed)
		confirmed = slices.DeleteFunc(revoked.Confirmed, func(name string) bool {
			return slices.Contains(unconfirmed, keeper{name})
		})
		// Any keeper may have served these identities, so the case begins again.
		keepers = t.listOtherKeepers()
	}
	doubtful = t.filterUsable(doubtful.Merge(stolen...)) // a stolen identity remains if its eviction has failed
	t.update(func() {
		if len(doubtful.WithoutKeys(c.Doubtful.Keys())) > 0 || err != nil {
			c.NamedUntil = time.Now().Add(namingPeriod)
		}
		c.Keepers, c.Confirmed, c.Doubtful = keepers, confirmed, doubtful
	})
	return err
}

// dropClosedCases removes the cases that wait for no keeper and name no identity, or whose revocation has ended. It
// returns the remaining cases whose revocation is in force.
func (t *Tracker) dropClosedCases() []*openCase {
	t.mu.Lock()
	defer t.mu.Unlock()
	count, isRevoked := len(t.cases), make(map[string]bool)
	if count > 0 {
		for _, r := range t.config.Node.Revocations() {
			isRevoked[r.Name] = true
		}
	}
	t.cases = slices.DeleteFunc(t.cases, func(c *openCase) bool {
		isDone := len(t.listAwaited(c)) == 0 && time.Now().After(c.NamedUntil)
		return !c.isPending && (isDone || !isRevoked[string(c.Name)])
	})
	if len(t.cases) < count || t.isUnsaved {
		t.saveLocked()
	}
	return slices.DeleteFunc(slices.Clone(t.cases), func(c *openCase) bool { return c.isPending })
}

func withoutNames(all []keeper, names []string) []keeper {
	return slices.DeleteFunc(slices.Clone(all), func(k keeper) bool { return slices.Contains(names, k.Name) })
}
