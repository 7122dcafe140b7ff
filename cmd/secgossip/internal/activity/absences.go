package activity

import (
	"fmt"
	"time"
)

// Presence records that a host entered a state at a given time.
type Presence struct {
	Node  string
	State State // Done if the host is live; otherwise Failed, Stopped or Gone
	Time  time.Time
}

// ListAbsences returns one change for each absence of a host, and for each new host. past holds the recorded
// changes, oldest first. present holds the current state of each known host, and fills the gaps from times
// when the agent was down.
func ListAbsences(past, present []Presence) (changes []Change) {
	open := make(map[string]int) // for each absent host, the index of its absence in changes
	add := func(p Presence) {
		i, isAbsent := open[p.Node]
		c := Change{ID: fmt.Sprint(p.Node, "-", p.Time.UnixMilli()), Kind: KindHost, Name: p.Node, Time: p.Time}
		switch {
		case p.State == Done && isAbsent:
			delete(open, p.Node)
			if changes[i].End = laterOf(p.Time, changes[i].Time); changes[i].State == Failed {
				changes[i].State = Repaired
			}
		case p.State == Done:
			c.Text = "joined"
			changes = append(changes, c)
		case !isAbsent:
			if c.Text, c.State = "stopped", p.State; p.State == Failed {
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
		if _, isAbsent := open[p.Node]; isAbsent || p.State != Done && !p.Time.IsZero() {
			add(p)
		}
	}
	for node, i := range open {
		if changes[i].State = states[node]; changes[i].State == "" || changes[i].State == Gone {
			changes[i].State, changes[i].Text = Gone, "left the cluster"
		}
	}
	return changes
}
