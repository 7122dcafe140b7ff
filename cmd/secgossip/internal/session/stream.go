package session

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// Receiver is a stream of responses from the agent.
type Receiver[T any] interface{ Receive() (T, error) }

// ReadAll passes each response of a stream to take, until the stream ends or take fails. err is the error from
// opening the stream.
func ReadAll[T any](s *Session, stream Receiver[T], err error, take func(T) error) error {
	if err != nil {
		return s.ExplainCallError(err)
	}
	for {
		batch, err := stream.Receive()
		if err != nil {
			return s.ExplainStreamEnd(err)
		}
		if err := take(batch); err != nil {
			return err
		}
	}
}

// ExplainStreamEnd returns the error for a stream that has ended. An end without an error means that the
// agent has stopped.
func (s *Session) ExplainStreamEnd(err error) error {
	if errors.Is(err, io.EOF) {
		return s.unfinishedError(errStopped, "exited")
	}
	return s.ExplainCallError(err)
}

// ExplainWaitEnd is like ExplainStreamEnd, for a wait whose jobs have already begun. If the client has expired, only
// the result is missing, so the exit code must not suggest that nothing has happened.
func (s *Session) ExplainWaitEnd(ctx context.Context, err error) error {
	// The agent's clock may be ahead by the tolerance.
	_, tokenErr := s.Client.SigningToken(ctx, time.Now().Add(pki.Tolerance))
	if errors.Is(tokenErr, rpcauth.ErrExpired) {
		return problem.Errorf(ErrUnanswered, "this client expired during the wait, so use another client from now on")
	}
	return s.ExplainStreamEnd(err)
}
