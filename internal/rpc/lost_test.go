package rpc

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/iotest"
)

func TestBrokenResponseIsALostConnectionUnlessTheCallHasEnded(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for ctx, want := range map[context.Context]bool{t.Context(): true, ended: false} {
		body := responseBody{io.NopCloser(iotest.ErrReader(errors.New("no answer to a ping"))), ctx, new(connectionSet)}
		if _, err := body.Read(make([]byte, 1)); errors.Is(err, ErrConnectionLost) != want {
			t.Errorf("got %v, want ErrConnectionLost: %t", err, want)
		}
	}
}
