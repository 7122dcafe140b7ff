package members

import (
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// quarantine holds the members that have sent authenticated data that no honest member sends. This node
// ignores their reports about other members until they have behaved for quarantineTime. They remain members
// and are probed, so that their failure, leave or eviction is still noticed.
//
// Threat C20: without a quarantine, a member that was caught lying could continue to spread false reports
// about others.
type quarantine struct {
	mu       sync.Mutex
	endTimes map[pki.Name]time.Time // end of each member's quarantine; bounded by the number of members
}

// quarantineTime equals the default duration of an epoch. It gives an operator time to evict the member.
const quarantineTime = time.Hour

func newQuarantine() *quarantine { return &quarantine{endTimes: make(map[pki.Name]time.Time)} }

// IsQuarantined reports whether a member is in quarantine.
func (q *quarantine) IsQuarantined(name pki.Name) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return time.Now().Before(q.endTimes[name])
}

// quarantineMember starts or extends the quarantine of a member. It reports whether the quarantine is new.
func (q *quarantine) quarantineMember(name pki.Name) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	isNew := !now.Before(q.endTimes[name])
	q.endTimes[name] = now.Add(quarantineTime)
	return isNew
}

// releaseMember ends the quarantine of a member.
func (q *quarantine) releaseMember(name pki.Name) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.endTimes, name)
}

// ListQuarantined returns the remaining quarantine time of each quarantined member, as text.
func (q *quarantine) ListQuarantined() map[string]string {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := make(map[string]string)
	for name, until := range q.endTimes {
		if left := time.Until(until); left > 0 {
			all[string(name)] = "for " + left.Round(time.Second).String()
		}
	}
	return all
}
