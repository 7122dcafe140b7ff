package console

import (
	"context"
	"errors"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
)

// FireEvent implements ui.Page.Fire.
func FireEvent(ctx context.Context, s *session.Session, name, payload string) (id string, _ error) {
	if s.Operator == nil {
		return "", errors.New("to fire events, use a client with an event:NAME grant")
	}
	event, err := s.Fire(ctx, rpcauth.EventRequest{Name: name, Payload: []byte(payload)})
	if err != nil {
		return "", errors.New(rpc.ErrorText(session.ExplainUncertainDelivery(event, s.ExplainCallError(err))))
	}
	return event.ID, nil
}
