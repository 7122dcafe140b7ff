package network

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/audit"
	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

const (
	// announceHeadInterval is how often others are told how far the audit log is, if there is news.
	announceHeadInterval = time.Minute
	// minWitnessInterval is how soon another node may do so again.
	minWitnessInterval = 30 * time.Second
	// maxRecordsPerClient is how many events and queries of one client have a record of their own in a
	// second: a client that fires thousands must not push out what others did.
	maxRecordsPerClient = 20
)

// auditor writes down what was changed or refused, by whom.
type auditor struct {
	dir string
	log *audit.Log // nil: there is none

	mu            sync.Mutex
	hasNewRecords bool                   // since others were told
	counts        map[caller]recordCount // of this second
	lastWitnessed map[string]time.Time   // when other nodes told us of theirs

	readMu sync.Mutex // files are read one at a time, for all callers
}

// caller is a client: its name, and the id of its token.
type caller struct{ name, token string }

// recordCount are the events and queries of one client within a second.
type recordCount struct {
	records    int
	unrecorded int // events without a record of their own
}

// openAudit continues the audit log. While it cannot be written the agent runs on, and says so.
func (a *agent) openAudit() {
	signing := a.identity.Identity.Signing
	a.audits = &auditor{dir: a.stateDir.State(), counts: make(map[caller]recordCount), lastWitnessed: make(map[string]time.Time)}
	noted := func(err error) {
		if err != nil {
			a.problems.Set("audit", "the audit log cannot be written: "+err.Error(), disk.Remedy(err)+"; the agent retries every second")
			return
		}
		a.problems.Clear("audit")
	}
	log, err := audit.Open(audit.Config{Dir: a.audits.dir, Signing: signing, Cluster: a.identity.Trust.Cluster(), Now: time.Now, Noted: noted})
	noted(err)
	a.audits.log = log
	a.audits.add(audit.Record{What: "start", By: string(a.identity.Identity.Name)})
	a.goroutines.Go(func() { log.Run(a.ctx) })
}

func (a *auditor) close() error {
	if a.log == nil {
		return nil
	}
	a.flushCounts()
	a.add(audit.Record{What: "stop"})
	return a.log.Close()
}

func (a *auditor) add(r audit.Record) {
	if a.log == nil {
		return
	}
	a.mu.Lock()
	a.hasNewRecords = true
	a.mu.Unlock()
	a.log.Add(r)
}

// unauditedPrefixes are the beginnings of calls that change nothing, and of those that get a record when it is
// known what they are about.
var unauditedPrefixes = []string{"List", "Get", "Stream", "Prepare", "Estimate", "Follow", "FireEvent", "AskQuery", "Invite", "Revoke"}

// auditCallDecision notes a decision about a call, and whom that was about if it is known.
func (a *auditor) auditCallDecision(r rpcauth.AuditRecord, about string) {
	what := r.What[strings.LastIndexByte(r.What, '/')+1:]
	record := audit.Record{What: what, By: string(r.Who), Token: r.Token, Name: about, Detail: "from " + r.Source}
	if r.Verdict != rpcauth.Allowed {
		if record.Result = string(r.Verdict) + ": " + r.Reason; r.Skipped > 0 {
			record.Result += fmt.Sprintf(", and %d more", r.Skipped)
		}
		a.add(record)
		return
	}
	for _, prefix := range unauditedPrefixes {
		if about == "" && strings.HasPrefix(what, prefix) {
			return
		}
	}
	a.add(record)
}

// auditSigned notes an event or a query that this host has accepted. It may be several events that the
// client signed together, with the id of the first.
func (a *auditor) auditSigned(what string, client caller, name string, id [16]byte, count int, origin string) {
	if a.log == nil {
		return
	}
	a.mu.Lock()
	if len(a.counts) == 0 {
		time.AfterFunc(time.Second, a.flushCounts)
	}
	its := a.counts[client]
	full := its.records == maxRecordsPerClient
	if full {
		its.unrecorded += count
	} else {
		its.records++
	}
	a.counts[client] = its
	a.mu.Unlock()
	if full {
		return
	}
	record := audit.Record{What: what, By: client.name, Token: client.token, Name: name, Detail: hex.EncodeToString(id[:])}
	if count > 1 {
		record.Count = count
		record.Detail += fmt.Sprintf(" and %d more", count-1)
	}
	record.Detail += " through " + origin
	a.add(record)
}

// flushCounts ends a second. It notes how many events of each client have no record of their own.
func (a *auditor) flushCounts() {
	a.mu.Lock()
	ended := a.counts
	a.counts = make(map[caller]recordCount)
	a.mu.Unlock()
	for client, its := range ended {
		if its.unrecorded > 0 {
			a.add(audit.Record{What: "event", By: client.name, Token: client.token, Detail: fmt.Sprintf("%d more within a second", its.unrecorded), Count: its.unrecorded})
		}
	}
}

// witness keeps how far the audit log of another node is.
func (a *auditor) witness(node string, record uint64, hash [32]byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	if a.log == nil || now.Sub(a.lastWitnessed[node]) < minWitnessInterval {
		return
	}
	maps.DeleteFunc(a.lastWitnessed, func(_ string, last time.Time) bool { return now.Sub(last) >= minWitnessInterval })
	a.lastWitnessed[node] = now
	a.log.Add(audit.Witnessed(node, audit.Head{Number: record, Hash: hash})) // which is no news for others
}

// announceHeadLoop tells other members how far the audit log is, until ctx ends.
func (a *auditor) announceHeadLoop(ctx context.Context, node *secgossip.Node) {
	ticker := time.NewTicker(announceHeadInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		a.mu.Lock()
		news := a.hasNewRecords
		a.hasNewRecords = false
		a.mu.Unlock()
		if head := a.auditHead(); news && head.Number > 0 {
			node.ShowAudit(head.Number, head.Hash)
		}
	}
}

func (a *auditor) auditHead() audit.Head {
	if a.log == nil {
		return audit.Head{}
	}
	return a.log.Head()
}

// witnessedHeads returns what this node has heard of the audit log of another.
func (a *auditor) witnessedHeads(node []byte) ([]byte, error) {
	a.readMu.Lock()
	defer a.readMu.Unlock()
	heads, err := audit.HeadsOf(a.dir, string(node))
	if err != nil {
		return nil, err
	}
	return audit.Testimony(heads)
}
