// Package clock compares a host's clock with those of the other members.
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

// Clock is the clock of this host beside those of the members that are alive.
//
// A host's clock may be wrong, by an hour say. Members read each other's clocks in every
// sync and every answered path check, so a node knows how far its own is from what most of
// them show. While it is far off the node stays a member: it says so, it follows rotations
// by the cluster's time, and if it is a keeper it begins none.
//
// Certificates and events are judged by the host's own clock and by nothing else: no number
// of members can make an old event new.
type Clock struct {
	config    Config
	members   Members
	transport Transport
}

// Config is what a Clock needs of its node.
type Config struct {
	Name   pki.Name
	Logger *slog.Logger
	Now    func() time.Time // of this host
}

// Members are the nodes whose clocks count.
type Members interface {
	// Peers returns the live members other than this node.
	Peers() []*guard.Peer
}

// Transport reads the clocks of members.
type Transport interface {
	// Ahead returns how far a member's clock was ahead of this host's, and when that was
	// read; the zero time: never.
	Ahead(*guard.Peer) (ahead time.Duration, at time.Time)
}

// New returns the clock of a node, which Connect lets compare with others.
func New(config Config) *Clock { return &Clock{config: config} }

// Connect gives the clock what it compares. It is for the time before anybody asks the clock.
func (c *Clock) Connect(members Members, transport Transport) {
	c.members, c.transport = members, transport
}

// ErrWrong says that this host's clock is too far from the others' to begin an epoch:
// its statements would be from the future, or too old. Set the clock.
var ErrWrong = errors.New("the clock of this host is wrong")

const (
	// CompareInterval is how often the clocks are compared.
	CompareInterval = 5 * time.Second

	// maxReadingAge is how long a reading of a clock counts. Within an hour no
	// clock drifts by a second; and a member that no path check and no sync of
	// an hour reached tells nothing.
	maxReadingAge = time.Hour

	// warnDelay is how long a clock is off before the log says so: a host that was
	// suspended may set its clock only after it wakes up.
	warnDelay = time.Minute
)

// View is what is known of the time.
type View struct {
	// Offset is the median of the clocks, this host's included, compared with
	// this host's. Of two in the middle it is the one nearer to this host's: it
	// takes more than half of all clocks to say that ours is wrong.
	Offset time.Duration
	// Furthest is that of the clock furthest from ours.
	Furthest time.Duration
	Clocks   int // how many were compared
	Agree    int // how many of them are within the tolerance of ours, ours included
}

// viewOfClocks makes a view of how far the others' clocks are ahead of ours.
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

// IsOff reports whether most clocks say that ours is wrong.
func (v View) IsOff() bool { return v.Offset.Abs() > pki.Tolerance }

// IsSure reports whether more than half of the clocks say that ours is right.
func (v View) IsSure() bool { return 2*v.Agree > v.Clocks }

// Verdict is the view in a word.
func (v View) Verdict() string {
	switch {
	case v.IsOff():
		return "no"
	case v.IsSure():
		return "yes"
	}
	return "unknown"
}

// Run compares the clocks until ctx ends, and logs which are wrong.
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

// compareClocks compares the clocks, and says which are wrong: ours, or when ours is
// right, those of others.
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
		case !view.IsSure(): // whether the clock of another node is right cannot be told by ours
		case ahead[i].Abs() > pki.Tolerance:
			watching.warnOfClock(c.config.Logger, name, ahead[i], "the clock of a node is wrong: set it on that host")
		default:
			watching.markCorrect(c.config.Logger, name)
		}
	}
	watching.forgetClocks()
}

// clockWarnings says once what is wrong with a clock, and once that it is right again. A member that nobody
// has read for readingLife is forgotten.
type clockWarnings map[string]*wrongClock

// wrongClock is what is wrong with a clock, since when, and what was said of it.
type wrongClock struct {
	message       string
	since         time.Time
	lastSeen      time.Time // the last time
	loggedMessage string    // empty: nothing
}

func (w clockWarnings) warnOfClock(logger *slog.Logger, node string, offset time.Duration, what string) {
	now := time.Now()
	clock := w[node]
	if clock == nil {
		clock = new(wrongClock)
		w[node] = clock
	}
	if clock.message != what {
		clock.message, clock.since = what, now
	}
	clock.lastSeen = now
	if clock.loggedMessage != what && now.Sub(clock.since) >= warnDelay {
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

// readOffsets lists how far the clocks of live members are ahead of ours.
func (c *Clock) readOffsets() (names []string, ahead []time.Duration) {
	for _, p := range c.members.Peers() {
		if d, read := c.offsetOf(p); read {
			names, ahead = append(names, string(p.Name)), append(ahead, d)
		}
	}
	return names, ahead
}

// offsetOf is how far a member's clock is ahead of ours, if it was read within readingLife.
func (c *Clock) offsetOf(p *guard.Peer) (ahead time.Duration, read bool) {
	ahead, at := c.transport.Ahead(p)
	return ahead, !at.IsZero() && time.Since(at) < maxReadingAge
}

// View compares the clocks. It is not kept: this host's may have been set since.
func (c *Clock) View() View {
	_, ahead := c.readOffsets()
	return viewOfClocks(ahead)
}

// Now is this host's clock.
func (c *Clock) Now() time.Time { return c.config.Now() }

// Cluster is this host's clock, or when that is wrong, what most clocks show. What
// keepers say is judged by it.
func (c *Clock) Cluster() time.Time {
	if view := c.View(); view.IsOff() {
		return c.Now().Add(view.Offset)
	}
	return c.Now()
}

// Check is ErrWrong with the amount, when most clocks say that ours is wrong.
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

// IsRight reports whether a member's clock is near the cluster's time, as far as both
// are known: a keeper that is wrong about the time does not act.
func (c *Clock) IsRight(view View, p *guard.Peer) bool {
	ahead, read := c.offsetOf(p)
	return !read || !view.IsSure() && !view.IsOff() || (ahead-view.Offset).Abs() <= pki.Tolerance
}
