package recovery

import (
	"cmp"
	"slices"
	"time"
)

// SafeValue is a value that this host stored at Theft.Since, so the attacker has not set it.
type SafeValue struct {
	Name   string
	Text   []byte    // empty if the name was unset
	Client string    // the client that set the value
	Since  time.Time // when this host first stored the value
}

// findSafeValues fills Plan.SafeValues. It uses the clock of this host, because the attacker chooses the time in a
// value.
func (p *planner) findSafeValues() {
	for _, v := range p.records.Values {
		if p.EndsClients && !p.Since.IsZero() && v.Mark == p.trust.ListMark() && v.WasStoredAt(p.Since) {
			p.SafeValues = append(p.SafeValues, SafeValue{v.Name, v.Text, v.Client, v.FirstSeenAt()})
		}
	}
	slices.SortFunc(p.SafeValues, func(a, b SafeValue) int { return cmp.Compare(a.Name, b.Name) })
}
