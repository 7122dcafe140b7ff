package runnerclient

import (
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/link"
)

// Status is the runner's reply to a status request. It contains either handlers or runs.
type Status struct {
	Handlers []*link.Handler
	Runs     []*link.Run
	Report   *link.Report
}

// status tracks the status requests to the runner. Only one request is open at a time, because the replies
// are large.
type status struct {
	slot chan struct{} // holds a token while no request is open

	mu         sync.Mutex
	lastID     uint64  // id of the latest request
	answer     *Status // partial reply to the open request, or nil
	replies    chan *Status
	lastStatus *Status // latest successful result of Runner.Status
}

// statusTimeout is how long Ask waits for a reply. A reply usually takes less than a millisecond.
const statusTimeout = 2 * time.Second

// Status returns the status of all handlers. If the runner does not answer in time, it returns the previous
// status.
func (r *Runner) Status() *Status {
	answer, err := r.Ask(&link.StatusRequest{Handler: -1})
	r.status.mu.Lock()
	defer r.status.mu.Unlock()
	if err == nil {
		r.status.lastStatus = answer
	}
	return r.status.lastStatus
}

// Ask sends a status request and waits for the reply. Concurrent calls are serialized.
func (r *Runner) Ask(question *link.StatusRequest) (*Status, error) {
	s := &r.status
	limit := time.NewTimer(statusTimeout)
	defer limit.Stop()
	select {
	case <-s.slot:
		defer func() { s.slot <- struct{}{} }()
	case <-limit.C:
		return nil, link.ErrNoAnswer
	}
	answered := make(chan *Status, 1)
	s.mu.Lock()
	s.lastID++
	question.RequestID = s.lastID
	s.answer, s.replies = new(Status), answered
	s.mu.Unlock()
	if err := r.link.Send(question); err != nil {
		return nil, err
	}
	select {
	case answer := <-answered:
		return answer, nil
	case <-limit.C:
		return nil, link.ErrNoAnswer
	}
}

// addAnswerPart adds a message to the reply to the open request. A Report completes the reply.
func (s *status) addAnswerPart(m link.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch m := m.(type) {
	case *link.Handler:
		if s.awaitsLocked(m.RequestID) && len(s.answer.Handlers) < link.MaxHandlers {
			s.answer.Handlers = append(s.answer.Handlers, m)
		}
	case *link.Run:
		if s.awaitsLocked(m.RequestID) && len(s.answer.Runs) < link.MaxRuns {
			s.answer.Runs = append(s.answer.Runs, m)
		}
	case *link.Report:
		if s.awaitsLocked(m.RequestID) {
			s.answer.Report = m
			s.replies <- s.answer
			s.answer = nil
		}
	}
}

// awaitsLocked reports whether ask is the id of the open request.
func (s *status) awaitsLocked(ask uint64) bool { return s.answer != nil && ask == s.lastID }
