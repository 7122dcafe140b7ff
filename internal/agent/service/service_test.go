package service

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/secgossip/secgossip/internal/agent/audit"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/rpcauth"
)

// Two callers may ask an agent to leave at the same time, such as an operator and a shutdown script.
func TestEveryLeaveCallReportsWhetherTheAgentLeft(t *testing.T) {
	for _, known := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			starts, left := 0, make(chan struct{})
			agent, stop := context.WithCancel(t.Context())
			defer stop()
			s := New(Config{Context: agent, LeaveCh: left, Process: fakeProcess{onLeave: func() { starts++ }}})
			errs := make(chan error, 2)
			for range cap(errs) {
				go func() {
					_, err := s.Leave(t.Context(), nil)
					errs <- err
				}()
			}
			synctest.Wait()
			if starts != 1 || len(errs) != 0 {
				t.Fatalf("before the cluster knows: leaving started %d times, %d calls returned", starts, len(errs))
			}
			if known {
				close(left)
			}
			stop()
			for range cap(errs) {
				if err := <-errs; known && err != nil || !known && connect.CodeOf(err) != connect.CodeUnavailable {
					t.Errorf("the cluster knows: %v; got %v", known, err)
				}
			}
		})
	}
}

// fakeProcess is a Process without an audit log and enrollments.
type fakeProcess struct {
	Process
	onLeave, onListEnrollments func()
}

func (p fakeProcess) StartLeaving()                   { p.onLeave() }
func (fakeProcess) Audit(rpcauth.AuditRecord, string) {}
func (fakeProcess) AddAuditRecord(audit.Record)       {}
func (fakeProcess) Background(job func()) bool        { job(); return true }

func (p fakeProcess) SyncEnrollments(context.Context, time.Duration) (enrollments.List, []string, error) {
	p.onListEnrollments()
	return nil, nil, nil
}
