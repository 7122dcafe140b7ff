package recovery

import (
	"cmp"
	"slices"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/firstseen"
)

// SafeValue is a value that this host stored at Theft.Since, so the attacker has not set it.
type SafeValue struct {
	Name   string
	Text   []byte    // empty if the name was unset
	Client string    // the client that set the value
	Since  time.Time // when this host first stored the value
}

// findSafeValues fills Plan.SafeValues. It uses the clock of this host, because the attacker chooses the time in a
// value. It omits the value of a client that an honest keeper has evicted since.
func (p *planner) findSafeValues() {
	for _, v := range p.records.Values {
		if !p.EndsClients || v.Mark != p.trust.ListMark() || !v.WasStoredAt(p.Since) {
			continue
		}
		isEvicted := slices.ContainsFunc(p.evictions, func(r firstseen.Revocation) bool {
			return r.Kind == pki.KindClient && string(r.Name) == v.Client && r.Milli >= v.Milli
		})
		if !isEvicted {
			p.SafeValues = append(p.SafeValues, SafeValue{v.Name, v.Text, v.Client, v.FirstSeenAt()})
		}
	}
	slices.SortFunc(p.SafeValues, func(a, b SafeValue) int { return cmp.Compare(a.Name, b.Name) })
}
