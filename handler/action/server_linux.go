package action

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// Server answers the requests of one run for actions.
type Server struct {
	requests, answers *os.File   // the agent's ends
	handles           []*os.File // the run's ends
	cancel            context.CancelFunc
	goroutines        sync.WaitGroup
}

const (
	// maxFastRequests and requestPause limit the work that one run can cause for the agent. After
	// maxFastRequests requests, each further request waits for requestPause.
	maxFastRequests = 100
	requestPause    = time.Second
	// maxRequest is the size of the longest line that the agent reads as one request.
	maxRequest = 256
)

// These modes let a run of another user open the pipes again through /proc. They also distinguish the pipes from
// others, which have mode 0600.
const requestsMode, answersMode = 0o622, 0o644

// Open creates a Server, which serves one request at a time. It calls answer with a valid name, and a context
// that ends at Close or at the next request.
func Open(answer func(ctx context.Context, name string) Outcome) (*Server, error) {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Server{handles: make([]*os.File, 2), cancel: cancel}
	var failed [2]error
	s.requests, s.handles[0], failed[0] = os.Pipe()
	s.handles[1], s.answers, failed[1] = os.Pipe()
	if err := errors.Join(failed[0], failed[1], s.requests.Chmod(requestsMode), s.answers.Chmod(answersMode)); err != nil {
		s.Close()
		return nil, fmt.Errorf("pipes for actions: %w", err)
	}
	s.goroutines.Go(func() { s.serve(ctx, answer) })
	return s, nil
}

// Handles returns the files that the run must get as Descriptor and Descriptor+1.
func (s *Server) Handles() []*os.File { return s.handles }

// Close cancels the current request and waits until answer has returned. It may be called more than once.
func (s *Server) Close() {
	s.cancel()
	for _, file := range append([]*os.File{s.requests, s.answers}, s.handles...) {
		file.Close()
	}
	s.goroutines.Wait()
}

// serve reads requests until Close. Requesters take turns, so a new request shows that the previous requester is gone.
func (s *Server) serve(ctx context.Context, answer func(context.Context, string) Outcome) {
	lines := bufio.NewReaderSize(s.requests, maxRequest)
	var previous sync.WaitGroup
	defer previous.Wait()
	cancelPrevious := func() {}
	for asked := 0; asked < maxFastRequests || retry.Sleep(ctx, requestPause); asked++ {
		line, _, err := lines.ReadLine()
		cancelPrevious()
		if err != nil {
			return
		}
		previous.Wait()
		id, name, _ := strings.Cut(string(line), " ")
		waiting, cancel := context.WithCancel(ctx)
		cancelPrevious = cancel
		previous.Go(func() {
			defer cancel()
			text, _ := json.Marshal(answerRequest(waiting, name, answer)) // Outcome always encodes
			_, _ = fmt.Fprintf(s.answers, "%s %s\n", id, text)            // the run may have ended
		})
	}
}

// answerRequest returns the outcome of one request. Threat L14: only a valid name reaches answer.
func answerRequest(ctx context.Context, name string, answer func(context.Context, string) Outcome) Outcome {
	if err := CheckName(name); err != nil {
		return NotCompleted(err.Error())
	}
	return answer(ctx, name)
}
