package values

import (
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// lagLimit is how long the digests of members may differ from the local digest before IsLagging reports it.
const lagLimit = 2 * time.Minute

// lag tracks for how long members have sent digests that differ from the local digest. The zero value is ready for
// use. It is safe for concurrent use.
type lag struct {
	mu          sync.Mutex
	first, last time.Time // arrival of the first and the latest such digest
	member      pki.Name  // sender of the latest such digest
}

func (l *lag) noteDifference(member pki.Name, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.last) > lagLimit {
		l.first = now
	}
	l.last, l.member = now, member
}

// noteAgreement records that a member has the same digest as this host. It ends the lag only if that member
// sent the last differing digest, because any other member may lack the same values as this host.
func (l *lag) noteAgreement(member pki.Name) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if member == l.member {
		l.first, l.last = time.Time{}, time.Time{}
	}
}

func (l *lag) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.first, l.last = time.Time{}, time.Time{}
}

func (l *lag) isTooLong(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return now.Sub(l.first) > lagLimit && now.Sub(l.last) <= lagLimit
}
