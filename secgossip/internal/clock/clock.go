// Package clock compares the clock of a host with the clocks of the other members.
//
// The transport samples the members' clocks. A [Clock] computes a [View] from the samples, derives the
// cluster time, and logs wrong clocks.
package clock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// Clock compares the clock of this host with the clocks of the live members.
//
// Members sample each other's clocks in every sync and every answered path check. A node whose clock is far
// from the majority stays a member. It logs a warning and follows key rotations by the cluster time. If it is
// a keeper, it starts no rotation.
//
// Certificates and events are always checked against the host's own clock, so that no group of members can
// make an expired event valid.
type Clock struct {
	config    Config
	members   Members
	transport Transport
}

// Config holds the dependencies of a Clock.
type Config struct {
	Name   pki.Name
	Logger *slog.Logger
	Now    func() time.Time // returns the time of this host's clock
}

// Members lists the nodes whose clocks are compared.
type Members interface {
	// Peers returns the live members other than this node.
	Peers() []*guard.Peer
}

// Transport provides samples of the members' clocks.
type Transport interface {
	// ClockOffset returns how far a member's clock was ahead of this host's clock, and the time of the sample. at
	// is zero if there is no sample.
	ClockOffset(*guard.Peer) (ahead time.Duration, at time.Time)
}

// New returns a Clock. Call Connect before using it.
func New(config Config) *Clock { return &Clock{config: config} }

// Connect sets the sources of the clock samples. Call it before all other methods.
func (c *Clock) Connect(members Members, transport Transport) {
	c.members, c.transport = members, transport
}

// ErrWrong is returned if this host's clock is too far from the cluster time to begin an epoch. Members would
// reject its statements as too new or too old.
var ErrWrong = errors.New("the clock of this host is wrong")

const (
	// CompareInterval is the interval at which Run compares the clocks.
	CompareInterval = 5 * time.Second

	// maxReadingAge is how long a clock sample stays valid. A clock drifts by less than a second per hour.
	maxReadingAge = time.Hour

	// warnDelay is how long a clock must be wrong before a warning is logged. A host that resumes from
	// suspend may need a moment to set its clock.
	warnDelay = time.Minute
)

// View is the result of comparing this host's clock with the members' clocks.
type View struct {
	// Offset is the median of all clocks, including this host's, minus this host's clock. With two middle
	// values it is the value closer to zero, so that only a strict majority can mark the local clock as
	// wrong.
	Offset time.Duration
	// Furthest is the offset of the clock that differs most from this host's clock.
	Furthest time.Duration
	Clocks   int // number of compared clocks, including this host's
	Agree    int // number of clocks within pki.Tolerance of this host's, including its own
}

// viewOfClocks computes a View from the offsets of the other members' clocks.
func viewOfClocks(ahead []time.Duration) View {
	all := append(slices.Clone(ahead), 0)
	slices.Sort(all)
	view := View{Offset: all[len(all)/2], Clocks: len(all)}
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
func (v View) IsOff() bool { return v.Offset.Abs() > pki.Tolerance }

// IsSure reports whether more than half of all clocks agree with this host's clock.
func (v View) IsSure() bool { return 2*v.Agree > v.Clocks }

// Verdict returns whether this host's clock is correct, as "yes", "no" or "unknown".
func (v View) Verdict() string {
	switch {
	case v.IsOff():
		return "no"
	case v.IsSure():
		return "yes"
	}
	return "unknown"
}

// Run compares the clocks periodically and logs wrong clocks, until ctx ends.
func (c *Clock) Run(ctx context.Context) {
	ticker := time.NewTicker(CompareInterval)
	defer ticker.Stop()
	watching := make(clockWarnings)
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		c.compareClocks(watching)
	}
}

// compareClocks logs a warning if this host's clock is wrong. If it is correct, compareClocks logs the
// members with wrong clocks.
func (c *Clock) compareClocks(watching clockWarnings) {
	names, ahead := c.readOffsets()
	view := viewOfClocks(ahead)
	own := string(c.config.Name)
	switch {
	case view.IsOff():
		watching.warnOfClock(c.config.Logger, own, view.Offset, "the clock of this host is wrong: set it; until then events may be refused, and a keeper here begins no epoch")
	case !view.IsSure():
		watching.warnOfClock(c.config.Logger, own, view.Furthest, "clocks differ, and most of them do not agree with this host's: set them; until then a keeper here begins no epoch by itself")
	default:
		watching.markCorrect(c.config.Logger, own)
	}
	for i, name := range names {
		switch {
		case !view.IsSure(): // an unconfirmed local clock cannot judge other clocks
		case ahead[i].Abs() > pki.Tolerance:
			watching.warnOfClock(c.config.Logger, name, ahead[i], "the clock of a node is wrong: set it on that host")
		default:
			watching.markCorrect(c.config.Logger, name)
		}
	}
	watching.forgetClocks()
}

// clockWarnings tracks wrong clocks by node name, so that each warning and each recovery is logged once. An
// entry is dropped after maxReadingAge without an update.
type clockWarnings map[string]*wrongClock

// wrongClock holds the current warning about one clock and since when it applies.
type wrongClock struct {
	message       string
	detectedAt    time.Time
	lastSeen      time.Time // when the clock was last found wrong
	loggedMessage string    // last logged warning; empty if none
}

func (w clockWarnings) warnOfClock(logger *slog.Logger, node string, offset time.Duration, what string) {
	now := time.Now()
	clock := w[node]
	if clock == nil {
		clock = new(wrongClock)
		w[node] = clock
	}
	if clock.message != what {
		clock.message, clock.detectedAt = what, now
	}
	clock.lastSeen = now
	if clock.loggedMessage != what && now.Sub(clock.detectedAt) >= warnDelay {
		clock.loggedMessage = what
		logger.Warn(what, slog.String("node", node), slog.Duration("offset", offset.Round(time.Second)))
	}
}

func (w clockWarnings) forgetClocks() {
	maps.DeleteFunc(w, func(_ string, clock *wrongClock) bool { return time.Since(clock.lastSeen) >= maxReadingAge })
}

func (w clockWarnings) markCorrect(logger *slog.Logger, node string) {
	if clock := w[node]; clock != nil {
		delete(w, node)
		if clock.loggedMessage != "" {
			logger.Info("the clock is right again", slog.String("node", node))
		}
	}
}

// readOffsets returns the names of the live members with a valid sample, and how far their clocks are ahead
// of this host's.
func (c *Clock) readOffsets() (names []string, ahead []time.Duration) {
	for _, p := range c.members.Peers() {
		if d, read := c.offsetOf(p); read {
			names, ahead = append(names, string(p.Name)), append(ahead, d)
		}
	}
	return names, ahead
}

// offsetOf returns how far a member's clock is ahead of this host's, and whether the sample is younger than
// maxReadingAge.
func (c *Clock) offsetOf(p *guard.Peer) (ahead time.Duration, read bool) {
	ahead, at := c.transport.ClockOffset(p)
	return ahead, !at.IsZero() && time.Since(at) < maxReadingAge
}

// View compares the clocks now. It does not cache the result, because this host's clock can be set at any
// time.
func (c *Clock) View() View {
	_, ahead := c.readOffsets()
	return viewOfClocks(ahead)
}

// Now returns the time of this host's clock.
func (c *Clock) Now() time.Time { return c.config.Now() }

// Cluster returns the cluster time. This is the time of this host's clock or, if that clock is wrong, the
// median of all clocks. The statements of keepers are checked against this time.
func (c *Clock) Cluster() time.Time {
	if view := c.View(); view.IsOff() {
		return c.Now().Add(view.Offset)
	}
	return c.Now()
}

// Check returns ErrWrong, with the offset, if the majority of clocks disagrees with this host's clock.
func (c *Clock) Check() error {
	view := c.View()
	if !view.IsOff() {
		return nil
	}
	return fmt.Errorf("%w: %d of %d clocks in the cluster are %v %s it; set it and try again", ErrWrong,
		view.Clocks-view.Agree, view.Clocks, view.Offset.Abs().Round(time.Second), aheadOrBehind(view.Offset))
}

func aheadOrBehind(offset time.Duration) string {
	if offset < 0 {
		return "behind"
	}
	return "ahead of"
}

// IsRight reports whether a member's clock is close to the cluster time. It also returns true if either time
// is unknown. A keeper with a wrong clock does not act.
func (c *Clock) IsRight(view View, p *guard.Peer) bool {
	ahead, read := c.offsetOf(p)
	return !read || !view.IsSure() && !view.IsOff() || (ahead-view.Offset).Abs() <= pki.Tolerance
}
