package cluster

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
)

// After its keeper is revoked, a client is refused until another keeper renews it.
func TestWatcherReopensAStreamUnlessAGrantIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for code, want := range map[connect.Code]int{connect.CodeUnauthenticated: 3, connect.CodeUnavailable: 3, connect.CodePermissionDenied: 1} {
			ctx, cancel := context.WithCancel(t.Context())
			opened := 0
			NewWatcher(nil).keepStreaming(ctx, func(context.Context) error {
				opened++
				if opened == 3 {
					cancel()
				}
				return connect.NewError(code, "no").WithRemote()
			}, func(now *Snapshot, problem string) { now.MissingEventsReason = problem })
			cancel()
			if opened != want {
				t.Errorf("after %v: opened %d times, want %d", code, opened, want)
			}
		}
	})
}

func TestWatcherReopensAStalledStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		w := NewWatcher(nil)
		var opened atomic.Int32
		go w.keepStreaming(ctx, func(ctx context.Context) error {
			opened.Add(1)
			<-ctx.Done()
			return ctx.Err()
		}, func(view *Snapshot, problem string) { view.MissingEventsReason = problem })
		synctest.Wait()
		w.updateView(func(*Snapshot) { w.closeStreams() })
		time.Sleep(2 * statusPollInterval)
		if got, reason := opened.Load(), w.Snapshot().MissingEventsReason; got != 2 || reason == "" {
			t.Errorf("got %d streams and the note %q, want 2 streams and a note", got, reason)
		}
	})
}

func TestChangesAreOnlyTheRecordsOfTheAgent(t *testing.T) {
	user := func(id string) *secgossipv1.EventRecord {
		event := &secgossipv1.UserEvent{EventId: id, Name: id}
		return &secgossipv1.EventRecord{Seen: timestamppb.Now(), Kind: &secgossipv1.EventRecord_User{User: event}}
	}
	query := &secgossipv1.EventRecord{Kind: &secgossipv1.EventRecord_Query{Query: &secgossipv1.Query{Name: "load"}}}
	var s Snapshot
	s.addRecords([]*secgossipv1.EventRecord{user("stored"), user("lost")}, false)
	s.addRecords([]*secgossipv1.EventRecord{user("stored")}, true)
	s.addRecords([]*secgossipv1.EventRecord{query, user("new")}, false)
	got := lists.Convert(s.ListChanges(time.Now()), func(c Change) string { return c.Name })
	if expected := []string{"new", "stored"}; !slices.Equal(got, expected) {
		t.Errorf("got %q, expected %q", got, expected)
	}
}
