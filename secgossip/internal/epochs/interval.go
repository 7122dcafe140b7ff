package epochs

import "time"

// intervalChange is a new value of Config.RotateEvery, with the time at which it was set.
type intervalChange struct {
	every time.Duration
	at    time.Time
}

// SetInterval replaces Config.RotateEvery.
func (r *Rotator) SetInterval(every time.Duration) {
	r.intervalChange.Store(&intervalChange{every, time.Now()})
}

// Interval returns the age at which this node replaces an epoch, if it is a keeper.
func (r *Rotator) Interval() time.Duration {
	if change := r.intervalChange.Load(); change != nil {
		return change.every
	}
	return r.config.RotateEvery
}

// IsOverdue reports whether this node is a keeper, and its epoch has twice the intended age. Other nodes cannot judge
// that, because they lack the intervals of the keepers. The time until this keeper's turn does not count.
func (r *Rotator) IsOverdue() bool {
	if !r.IsKeeper() || r.ledger.PrimaryEpoch() == 0 {
		return false
	}
	before, _ := r.countPrecedingKeepers()
	turn := time.Duration(max(before, 0)) * TakeoverDelay
	if change := r.intervalChange.Load(); change != nil && time.Since(change.at) < turn+UnfinishedAfter {
		return false
	}
	return r.config.Clock.Cluster().Sub(r.CreatedAt()) > 2*r.Interval()+turn
}
