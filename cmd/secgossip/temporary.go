package main

import (
	"context"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/console"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/rpc"
)

// noteVanishedHosts prints the temporary hosts that the wait for an event or a value has skipped.
func (e *env) noteVanishedHosts(ctx context.Context, s *session.Session, name string) {
	if s.Operator == nil {
		return // a wait on the host socket covers only this host
	}
	request := &secgossipv1.ListValuesRequest{Name: name}
	listed, _ := rpc.CallWithTimeout(ctx, s.Timeout, s.ListValues, request) // an error only omits the note
	if names := listed.GetVanishedNodes(); len(names) > 0 {
		e.warn(console.VanishedText(names))
	}
}
