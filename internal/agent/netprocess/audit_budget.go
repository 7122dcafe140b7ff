package netprocess

import (
	"fmt"
	"time"

	"github.com/secgossip/secgossip/internal/agent/audit"
)

// maxRecordsPerClient limits the audit records per second for one kind of call of one client. Otherwise a client that
// makes thousands of calls could push the records of other clients out of the log.
const maxRecordsPerClient = 20

// eventBudget is the kind of call that events, queries and values share.
const eventBudget = "event"

// budget identifies the limit of one client for one kind of call. With a shared limit, a client could hide a change of
// tags behind empty answers.
type budget struct {
	client, token string
	kind          string // the action of the summary record
}

// recordCount counts the calls of one budget within one second.
type recordCount struct {
	records    int
	unrecorded int // events or calls beyond maxRecordsPerClient
}

// addLimitedRecord adds a record, unless its client exceeds maxRecordsPerClient for this kind of call. It then adds
// count to the summary.
func (a *auditor) addLimitedRecord(kind string, record audit.Record, count int) {
	key := budget{record.Actor, record.Token, kind}
	a.mu.Lock()
	if len(a.counts) == 0 {
		time.AfterFunc(time.Second, a.flushCounts)
	}
	counts := a.counts[key]
	isFull := counts.records == maxRecordsPerClient
	if isFull {
		counts.unrecorded += count
	} else {
		counts.records++
	}
	a.counts[key] = counts
	a.mu.Unlock()
	if !isFull {
		a.addRecord(record)
	}
}

// flushCounts resets the per-second counts. It writes one summary record for each budget that was exceeded.
func (a *auditor) flushCounts() {
	a.mu.Lock()
	ended := a.counts
	a.counts = make(map[budget]recordCount)
	a.mu.Unlock()
	for key, counts := range ended {
		if counts.unrecorded > 0 {
			a.addRecord(audit.Record{
				Action: key.kind, Actor: key.client, Token: key.token,
				Detail: fmt.Sprintf("%d more within a second", counts.unrecorded), Count: counts.unrecorded,
			})
		}
	}
}
