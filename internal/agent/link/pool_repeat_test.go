package link

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestRefusedCallSucceedsWhenThePoolHasRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runner, network := newPair(t)
		release := make(chan struct{})
		serveInBackground(network)
		serveInBackground(runner, OnCall(NewPool(1, "busy"), func(context.Context, *Renew) ([]byte, error) {
			<-release
			return nil, nil
		}))
		go Call(t.Context(), network, time.Minute, new(Renew))
		synctest.Wait()
		_, err := Call(t.Context(), network, time.Minute, new(Renew))
		if refusal, ok := errors.AsType[*Error](err); !ok || !refusal.IsBusy {
			t.Errorf("got %v, want the refusal of the pool", err)
		}
		close(release)
		synctest.Wait()
		_, err = Call(t.Context(), network, time.Minute, new(Renew))
		requireNoError(t, err)
	})
}
