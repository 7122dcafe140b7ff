package runnerclient

import (
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/link"
)

// Status is what the runner reports of its handlers, or of runs.
type Status struct {
	Handlers []*link.Handler
	Runs     []*link.Run
	Report   *link.Report
}

// status has the runner asked for its status, by one question at a time: answers are large.
type status struct {
	slot chan struct{} // holds a token while no question is open

	mu      sync.Mutex
	lastID  uint64  // the number of the latest question
	answer  *Status // as far as it has come; nil: no question is open
	replies chan *Status
	last    *Status // the latest of Status
}

// statusTimeout is how long an answer may take. Usually it takes less than a millisecond.
const statusTimeout = 2 * time.Second

// Status asks for the status of all handlers. If the runner does not answer in time, it is
// the one before.
func (r *Runner) Status() *Status {
	answer, err := r.Ask(&link.StatusRequest{Handler: -1})
	r.status.mu.Lock()
	defer r.status.mu.Unlock()
	if err == nil {
		r.status.last = answer
	}
	return r.status.last
}

// Ask sends a question and waits for the answer. Only one question is open at a time.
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

// addAnswerPart takes a part of an answer.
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

// awaitsLocked reports whether this is the number of the open question.
func (s *status) awaitsLocked(ask uint64) bool { return s.answer != nil && ask == s.lastID }
