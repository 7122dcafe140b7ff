package runnerclient

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/secgossip/secgossip/internal/link"
)

// If the runner does not answer, Status returns the previous status after a short timeout.
func TestStatusOfASilentRunnerIsItsLastStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := net.Pipe()
		r := New(link.New(a, link.Network))
		go io.Copy(io.Discard, b)
		r.status.lastStatus = &Status{Handlers: []*link.Handler{{LastDropped: 7}}, Report: new(link.Report)}
		if got := r.Status(); len(got.Handlers) != 1 || got.Handlers[0].LastDropped != 7 {
			t.Errorf("got %+v", got)
		}
		if _, err := r.Ask(&link.StatusRequest{Handler: -1}); !errors.Is(err, link.ErrNoAnswer) {
			t.Errorf("got %v, want %v", err, link.ErrNoAnswer)
		}
		// Late and unsolicited replies are ignored.
		r.HandleMessage(&link.Report{RequestID: r.status.lastID - 1})
		r.HandleMessage(&link.Report{RequestID: r.status.lastID + 1})
		r.HandleMessage(&link.ReloadResult{RequestID: 1})
		if r.status.answer == nil || r.status.answer.Report != nil {
			t.Error("the reply to another request is accepted")
		}
		_ = r.link.Close()
		b.Close()
	})
}
