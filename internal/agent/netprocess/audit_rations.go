package netprocess

import (
	"cmp"
	"fmt"

	"github.com/secgossip/secgossip/internal/agent/audit"
)

// Refusals and renewals need no grant, so any client could push all other records out of the audit log with them,
// and fill the agent's log.

// rationBurst is the number of such records that a client may cause at once. It then gets one record a minute.
const rationBurst = 20

// ration counts the refusals and renewals of one client.
type ration struct {
	used    int          // part of rationBurst; falls by one in each quiet minute
	omitted int          // calls since the last record
	latest  audit.Record // of the omitted calls
}

// addRationedRecord adds the record of a refusal or a renewal, or only counts the call for flushRations. It
// reports whether it has added the record.
func (a *auditor) addRationedRecord(record audit.Record) bool {
	a.mu.Lock()
	r := cmp.Or(a.rations[record.Actor], new(ration))
	a.rations[record.Actor] = r
	hasRoom := r.used < rationBurst
	if hasRoom {
		r.used++
	} else {
		r.omitted, r.latest = r.omitted+1, record
	}
	a.mu.Unlock()
	if hasRoom {
		a.addRecord(record)
	}
	return hasRoom
}

// flushRations logs and writes the latest omitted record of each client, with the number of omitted calls.
func (a *auditor) flushRations() {
	var summaries []audit.Record
	a.mu.Lock()
	for name, r := range a.rations {
		if r.omitted > 0 {
			r.latest.Count = r.omitted
			r.latest.Detail += fmt.Sprintf(", the last of %d refusals and renewals", r.omitted)
			summaries, r.omitted = append(summaries, r.latest), 0
			continue
		}
		r.used--
		if r.used == 0 {
			delete(a.rations, name)
		}
	}
	a.mu.Unlock()
	for _, record := range summaries {
		a.addRecord(record)
		a.logger.Warn("refused calls and renewals omitted from the log", "principal", record.Actor,
			"skipped", record.Count, "procedure", record.Action, "reason", record.Result)
	}
}
