package inbox

import (
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/secgossip"
)

// acceptedEvents holds the events that the node has accepted, and that the runner has not released. The runner may not
// have a record of such an event yet. The zero value is ready to use.
type acceptedEvents struct {
	mu     sync.Mutex
	byKey  map[[16]byte]outcome.ID
	counts map[outcome.ID]int // two clients may choose the same id
}

func (a *acceptedEvents) addEvent(e secgossip.Event) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byKey == nil {
		a.byKey, a.counts = make(map[[16]byte]outcome.ID), make(map[outcome.ID]int)
	}
	if _, isListed := a.byKey[e.Key()]; !isListed {
		a.byKey[e.Key()] = e.ID
		a.counts[e.ID]++
	}
}

func (a *acceptedEvents) removeEvents(keys ...[16]byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, key := range keys {
		id, isListed := a.byKey[key]
		if !isListed {
			continue
		}
		delete(a.byKey, key)
		a.counts[id]--
		if a.counts[id] == 0 {
			delete(a.counts, id)
		}
	}
}

func (a *acceptedEvents) hasEvent(id outcome.ID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.counts[id] > 0
}

// NoteAccepted records that an event is on its way to the runner.
func (in *Inbox) NoteAccepted(e secgossip.Event) { in.acceptedEvents.addEvent(e) }

// AnswerReportQuery answers an rpcauth.ReportQuery or an rpcauth.WaitQuery.
func (in *Inbox) AnswerReportQuery(q secgossip.Query) ([]byte, error) {
	report, err := in.readReport(q)
	if err != nil {
		return nil, err
	}
	return proto.Marshal(report)
}

// readReport returns the runner's report. An event that is still on its way to the runner counts as one queued job.
func (in *Inbox) readReport(q secgossip.Query) (*secgossipv1.RunReport, error) {
	asked, err := question.ParseReport(q.Payload)
	if err != nil {
		return nil, err
	}
	var isAccepted []bool
	// This precedes the call, so that an event that is released meanwhile has its record.
	for _, id := range asked.GetEvents() {
		isAccepted = append(isAccepted, in.acceptedEvents.hasEvent(outcome.ID(id)))
	}
	report, err := in.runner.ReadReport(q, asked)
	if err != nil && (asked.GetName() != "" || slices.Contains(isAccepted, false)) {
		return nil, err
	}
	if err != nil { // the events wait for a stalled runner
		report = &secgossipv1.RunReport{Events: make([]*secgossipv1.EventState, len(isAccepted))}
	}
	if len(report.GetEvents()) != len(isAccepted) {
		return nil, link.ErrInvalid
	}
	for i, event := range report.GetEvents() {
		if isAccepted[i] && !event.GetHasRecord() {
			queued := &secgossipv1.JobState{State: string(outcome.Queued)}
			report.Events[i] = &secgossipv1.EventState{HasRecord: true, Jobs: []*secgossipv1.JobState{queued}}
		}
	}
	return report, nil
}
