package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
)

func requireNoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newPair returns both ends of a link. They are closed when the test ends.
func newPair(t *testing.T) (runner, network *Link) {
	a, b := net.Pipe()
	runner, network = New(a, Runner), New(b, Network)
	t.Cleanup(func() { _, _ = runner.Close(), network.Close() })
	return runner, network
}

// serveInBackground returns a channel that receives the result of Serve.
func serveInBackground(l *Link, functions ...Function) <-chan error {
	served := make(chan error, 1)
	go func() { served <- l.Serve(functions...) }()
	return served
}

func TestSendWaitsForASlowReaderAndKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runner, network := newPair(t)
		const events = 2 * offerLimit / maxPayload
		go func() {
			for number := range uint64(events) {
				_ = network.Send(&SignedEvent{Number: number, Payload: make([]byte, maxPayload)})
			}
			_ = network.Close()
		}()
		next := uint64(0)
		err := runner.Serve(OnMessage(func(m *SignedEvent) error {
			if m.Number != next {
				t.Errorf("got event %d, want %d", m.Number, next)
			}
			next++
			time.Sleep(flushTimeout / 10)
			return nil
		}))
		if err != io.EOF || next != events {
			t.Errorf("got %d events and %v, want %d and EOF", next, err, events)
		}
		if err := network.Send(new(ReadyNotice)); !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: got %v, want %v", err, ErrClosed)
		}
	})
}

func TestSlowReaderLosesOnlyOfferedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runner, network := newPair(t)
		queued := 0
		for range 3 * offerLimit / maxSignedMessageSize {
			if network.Offer(&Query{Raw: make([]byte, maxSignedMessageSize)}) == nil {
				queued++
			}
		}
		go network.Send(new(ReadyNotice))
		synctest.Wait()
		received, errReady := 0, errors.New("ready")
		err := runner.Serve(OnMessage(func(*Query) error { received++; return nil }), OnMessage(func(*ReadyNotice) error { return errReady }))
		if err != errReady || received != queued || queued > 2*offerLimit/maxSignedMessageSize {
			t.Errorf("got %d of %d queued queries, then %v; want all queries of a limited queue, then the notice", received, queued, err)
		}
	})
}

func TestSendQueueIsLimitedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, network := newPair(t)
		var senders sync.WaitGroup
		for range 8 {
			senders.Go(func() { _ = network.Send(&SignedEvent{Payload: make([]byte, sendLimit)}) })
		}
		synctest.Wait()
		if size := len(network.queue); size > 2*sendLimit {
			t.Errorf("%d bytes are queued, want at most %d", size, 2*sendLimit)
		}
		requireNoError(t, network.Offer(new(Query))) // waiting events leave room for a query
		senders.Wait()
	})
}

// A side that sends half a frame or reads nothing cannot block the other side forever.
func TestLinkEndsIfTheOtherSideIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runner, network := newPair(t)
		go network.pipe.Write([]byte{0, 0})
		if err := runner.Serve(); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("half a frame: got %v, want %v", err, os.ErrDeadlineExceeded)
		}
		requireNoError(t, network.Send(new(ReadyNotice)))
		if err := network.Serve(); err != io.EOF {
			t.Errorf("no reader: got %v, want %v", err, io.EOF)
		}
	})
}

func TestEachCallGetsItsOwnResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runner, network := newPair(t)
		serveInBackground(network)
		serveInBackground(runner, OnCall(NewPool(10, "busy"), func(_ context.Context, m *Renew) ([]byte, error) {
			time.Sleep(time.Second / time.Duration(m.Raw[0])) // later calls end first
			return m.Raw, nil
		}))
		var callers sync.WaitGroup
		for number := range byte(10) {
			callers.Go(func() {
				if got, err := Call(t.Context(), network, time.Minute, &Renew{Raw: []byte{number + 1}}); err != nil || got[0] != number+1 {
					t.Errorf("got %v and %v, want %d", got, err, number+1)
				}
			})
		}
		callers.Wait()
	})
}

func TestFullPoolRefusesCallsAndDelaysNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runner, network := newPair(t)
		serveInBackground(network)
		hasCallEnded := false
		served := serveInBackground(runner, OnMessage(func(*ExitStatus) error { return io.EOF }),
			OnCall(NewPool(1, "busy"), func(ctx context.Context, _ *Renew) ([]byte, error) {
				<-ctx.Done()
				time.Sleep(time.Second)
				hasCallEnded = true
				return nil, nil
			}))
		if _, err := Call(t.Context(), network, time.Minute, new(Renew)); !errors.Is(err, ErrNoAnswer) {
			t.Errorf("first call: got %v, want %v", err, ErrNoAnswer)
		}
		_, err := Call(t.Context(), network, time.Minute, new(Renew))
		if refusal, ok := err.(*Error); !ok || !refusal.IsBusy || refusal.Text != "busy" {
			t.Errorf("second call: got %v, want the refusal of the pool", err)
		}
		requireNoError(t, network.Send(new(ExitStatus)))
		<-served
		if !hasCallEnded {
			t.Error("Serve has returned before the call in the background, want it to wait")
		}
	})
}

func TestCallerReceivesTextHintAndCauseOfAnError(t *testing.T) {
	runner, network := newPair(t)
	serveInBackground(runner)
	serveInBackground(network, OnCall(nil, func(context.Context, *Reconfigure) (SettingKeys, error) {
		return SettingKeys{"tag"}, fmt.Errorf("%w: %w", ErrSetup, &Error{Text: "wrong \xff", Fix: problem.Do("fix \xff")})
	}))
	keys, err := Call(t.Context(), runner, time.Minute, new(Reconfigure))
	if got, ok := err.(*Error); !ok || got.Text != "not started: wrong ?" || got.Fix.String() != "fix ?" || !errors.Is(err, ErrSetup) || len(keys) != 1 {
		t.Errorf("got %q and %#v, want the result and the whole error", keys, err)
	}
}

// The second phase of a reload must not accept a duplicate result of the first phase, or a result of another type.
func TestReplyToTheWrongReloadPhaseIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runner, network := newPair(t)
		go io.Copy(io.Discard, network.pipe)
		served := serveInBackground(runner)
		for _, step := range []struct {
			call uint64
			body any
			want error
		}{{1, new(result[SettingKeys]), nil}, {1, new(result[SettingKeys]), ErrNoReply}, {3, &result[bool]{Value: true}, ErrNoReply}} {
			time.AfterFunc(time.Second, func() { _ = network.queueFrame("", step.call, step.body, false) })
			if _, err := Call(t.Context(), runner, time.Minute, new(Reconfigure)); err != step.want {
				t.Errorf("%+v: got %v, want %v", step, err, step.want)
			}
		}
		if err := <-served; !errors.Is(err, ErrInvalid) {
			t.Errorf("got %v, want %v", err, ErrInvalid)
		}
	})
}
