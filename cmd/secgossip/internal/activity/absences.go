package activity

import (
	"cmp"
	"fmt"
	"time"
)

// Presence records that a host entered a state at a given time.
type Presence struct {
	Node  string
	State State // Done if the host is live; otherwise Failed, Stopped, Evicted, Gone or Unknown
	Time  time.Time

	IsKnown    bool // the host was a member before, so its join is only a return
	IsReplaced bool // the name of an evicted host now belongs to another key
}

// ListAbsences returns one change for each absence of a host, and for each new host. past holds the recorded
// changes, oldest first. present holds the current state of each known host, and fills the gaps from times
// when the agent was down. An eviction replaces the absence of its host.
func ListAbsences(past, present []Presence) (changes []Change) {
	open := make(map[string]int) // for each absent host, the index of its absence in changes
	isReplaced := make(map[string]bool)
	for _, p := range past {
		isReplaced[p.Node] = isReplaced[p.Node] || p.IsReplaced
	}
	add := func(p Presence) {
		i, isAbsent := open[p.Node]
		c := Change{ID: fmt.Sprint(p.Node, "-", p.Time.UnixMilli()), Kind: KindHost, Name: p.Node, Time: p.Time}
		switch {
		case p.State == Done && isAbsent:
			delete(open, p.Node)
			changes[i].End = laterOf(p.Time, changes[i].Time)
			changes[i].Ending = describeReturn(changes[i].State, isReplaced[p.Node])
			if changes[i].State == Failed {
				changes[i].State = Repaired
			}
		case p.State == Done && p.IsKnown:
		case p.State == Done:
			c.Text = "joined"
			changes = append(changes, c)
		case p.State == Evicted && isAbsent && changes[i].State != Evicted:
			changes[i].State, changes[i].Time = Evicted, p.Time
		case !isAbsent:
			c.Text, c.State = "stopped", p.State
			if p.State == Failed {
				c.Text = "stopped answering"
			}
			open[p.Node], changes = len(changes), append(changes, c)
		}
	}
	for _, p := range past {
		add(p)
	}
	states := make(map[string]State)
	for _, p := range present {
		states[p.Node] = p.State
		if p.State == Unknown {
			continue // neither a return nor a new absence
		}
		i, isAbsent := open[p.Node]
		if isAbsent && p.State == Evicted {
			p.Time = changes[i].Time // an eviction does not set the time of a member
		}
		if isAbsent || (p.State != Done && !p.Time.IsZero()) {
			add(p)
		}
	}
	for node, i := range open {
		if changes[i].State != Evicted && states[node] != Unknown {
			changes[i].State = cmp.Or(states[node], Gone)
		}
	}
	for i, c := range changes {
		switch c.State {
		case Gone:
			changes[i].Text = "left the cluster"
		case Evicted:
			changes[i].Text = "was evicted"
		case Failed:
			changes[i].Result = "Still down."
		}
	}
	return changes
}

// describeReturn returns the Ending of an absence in a state.
func describeReturn(absence State, isReplaced bool) string {
	switch {
	case absence != Evicted:
		return "back"
	case isReplaced:
		return "replaced by a new host"
	}
	return "name in use again" // after `unban`, or if the client may not read the keys of the hosts
}
