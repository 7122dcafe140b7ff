package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// Clock compares the clock of this host with the clocks of the live members.
//
// Members sample each other's clocks in every sync and every answered path check. A node whose clock is far
// from the majority stays a member. It follows key rotations by the cluster time. If it is
// a keeper, it starts no rotation.
//
// Certificates and events are always checked against the host's own clock, so that no group of members can
// make an expired event valid.
type Clock struct{ members *List }

// NewClock returns the Clock for a member list.
func NewClock(members *List) *Clock { return &Clock{members} }

// ErrWrongClock is returned if this host's clock is too far from the cluster time to begin an epoch. Members would
// reject its statements as too new or too old.
var ErrWrongClock = errors.New("the clock of this host is wrong")

// maxClockSampleAge is how long a clock sample stays valid. A clock drifts by less than a second per hour.
const maxClockSampleAge = time.Hour

// ClockView is the result of comparing this host's clock with the members' clocks.
type ClockView struct {
	// Offset is the median of all clocks, including this host's, minus this host's clock. With two middle
	// values it is the value closer to zero, so that only a strict majority can mark the local clock as wrong.
	Offset time.Duration
	// Furthest is the offset of the clock that differs most from this host's clock.
	Furthest time.Duration
	Clocks   int // number of compared clocks, including this host's
	Agree    int // number of clocks within pki.Tolerance of this host's, including its own
}

// newClockView computes a ClockView from the offsets of the other members' clocks.
func newClockView(ahead []time.Duration) ClockView {
	all := append(slices.Clone(ahead), 0)
	slices.Sort(all)
	view := ClockView{Offset: all[len(all)/2], Clocks: len(all)}
	if below := all[(len(all)-1)/2]; below.Abs() < view.Offset.Abs() {
		view.Offset = below
	}
	for _, d := range all {
		if d.Abs() <= pki.Tolerance {
			view.Agree++
		}
		if d.Abs() > view.Furthest.Abs() {
			view.Furthest = d
		}
	}
	return view
}

// IsOff reports whether this host's clock is further than pki.Tolerance from the median.
func (v ClockView) IsOff() bool { return v.Offset.Abs() > pki.Tolerance }

// HasMajority reports whether more than half of all clocks agree with this host's clock.
func (v ClockView) HasMajority() bool { return 2*v.Agree > v.Clocks }

// Verdict returns whether this host's clock is correct, as "yes", "no" or "unknown".
func (v ClockView) Verdict() string {
	switch {
	case v.IsOff():
		return "no"
	case v.HasMajority():
		return "yes"
	}
	return "unknown"
}

// OffsetOf returns how far a member's clock is ahead of this host's, and whether the sample is
// younger than maxClockSampleAge.
func (c *Clock) OffsetOf(p *guard.Peer) (ahead time.Duration, read bool) {
	ahead, at := c.members.transport.ClockOffset(p)
	return ahead, !at.IsZero() && time.Since(at) < maxClockSampleAge
}

// View compares the clocks now. It does not cache the result, because this host's clock can be set at any time.
func (c *Clock) View() ClockView {
	var ahead []time.Duration
	for _, p := range c.members.Peers() {
		if d, read := c.OffsetOf(p); read {
			ahead = append(ahead, d)
		}
	}
	return newClockView(ahead)
}

// Cluster returns the cluster time. This is the time of this host's clock or, if that clock is wrong, the
// median of all clocks. The statements of keepers are checked against this time.
func (c *Clock) Cluster() time.Time {
	now := c.members.config.Now()
	if view := c.View(); view.IsOff() && c.isPlausible(now.Add(view.Offset)) {
		return now.Add(view.Offset)
	}
	return now
}

const (
	// lagWitnesses is the maximum number of members whose clocks MeasureLag reads.
	lagWitnesses = 8

	// lagTries and lagTryInterval limit the wait for their answers.
	lagTries       = 6
	lagTryInterval = 500 * time.Millisecond
)

// errLagUnknown is returned if too few members answer to show whether the local clock or a member's clock is wrong.
var errLagUnknown = errors.New("the clock of that member is far ahead, and too few clocks could be compared")

// MeasureLag returns how far this host's clock is behind the majority of clocks, or zero if it is within pki.Tolerance.
// It measures only if the clock of the given member is far ahead, and may then block for three seconds. It fails if
// neither a majority nor a member that agrees with the local clock has answered.
//
// A machine that was paused does not notice the pause. Its samples from before the pause outvote the new samples for
// minutes, so MeasureLag reads the clocks of some random members again.
func (c *Clock) MeasureLag(ctx context.Context, member *guard.Peer) (time.Duration, error) {
	if ahead, _ := c.OffsetOf(member); ahead <= pki.Tolerance {
		return 0, nil
	}
	view := c.View()
	witnesses := c.members.RandomPeers(lagWitnesses)
	if !view.IsOff() && len(witnesses) > 1 { // a single member is no majority
		view = newClockView(c.readClocks(ctx, witnesses))
		if !view.IsOff() && view.Agree == 1 {
			return 0, errLagUnknown
		}
	}
	if view.Offset <= pki.Tolerance {
		return 0, nil
	}
	return view.Offset, nil
}

// readClocks checks the paths to the members, and returns the offsets of the clocks of the members that answer in time.
func (c *Clock) readClocks(ctx context.Context, pending []*guard.Peer) (offsets []time.Duration) {
	start := time.Now()
	for try := 0; ; try++ {
		var silent []*guard.Peer
		for _, p := range pending {
			if !c.members.transport.ConfirmPath(p, start) {
				silent = append(silent, p)
			} else if ahead, isRead := c.OffsetOf(p); isRead {
				offsets = append(offsets, ahead)
			}
		}
		pending = silent
		if len(pending) == 0 || try == lagTries || !retry.Sleep(ctx, lagTryInterval) {
			return offsets
		}
	}
}

// isPlausible reports whether the credential of this node is valid at a time. At other times, honest members would
// refuse this node.
func (c *Clock) isPlausible(at time.Time) bool {
	own := c.members.config.Roster.Get(c.members.config.Name)
	return own != nil && pki.CheckTime(own.Credential.NotBefore, own.Credential.NotAfter, at) == nil
}

// RevocationClock is a Clock that members cannot set back. So they cannot make a revocation seem to be from the future.
type RevocationClock struct{ *Clock }

// Cluster returns the later of the cluster time and the time of this host. It ignores an implausible time of this
// host, because all evictions would seem to have expired.
func (c RevocationClock) Cluster() time.Time {
	cluster := c.Clock.Cluster()
	if now := c.members.config.Now(); now.After(cluster) && c.isPlausible(now) {
		return now
	}
	return cluster
}

// Check returns ErrWrongClock, with the offset, if the majority of clocks disagrees with this host's clock.
func (c *Clock) Check() error {
	view := c.View()
	if !view.IsOff() {
		return nil
	}
	return fmt.Errorf("%w: %d of %d clocks in the cluster are %s it; set it and try again", ErrWrongClock,
		view.Clocks-view.Agree, view.Clocks, problem.DescribeOffset(view.Offset))
}

// IsPeerClockCorrect reports whether a member's clock is close to the cluster time. It also returns true if either time
// is unknown. A keeper with a wrong clock starts no key rotation.
func (c *Clock) IsPeerClockCorrect(view ClockView, p *guard.Peer) bool {
	ahead, read := c.OffsetOf(p)
	return !read || !view.HasMajority() && !view.IsOff() || (ahead-view.Offset).Abs() <= pki.Tolerance
}
