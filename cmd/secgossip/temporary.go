package main

import (
	"context"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/rpc"
)

// vanishedText describes the temporary hosts that have been absent for too long. It names only the first hosts, because
// a group can lose hundreds in a day.
func vanishedText(names []string) string {
	const most = 8
	list := listSomeHosts(convertAll(names, safeText), most)
	return "these temporary hosts have vanished, and are no longer expected: " + list
}

// noteVanishedHosts prints the temporary hosts that the wait for an event or a value has skipped.
func (e *env) noteVanishedHosts(ctx context.Context, s *session, name string) {
	if s.operator == nil {
		return // a wait on the host socket covers only this host
	}
	request := &secgossipv1.ListValuesRequest{Name: name}
	listed, _ := rpc.CallWithTimeout(ctx, s.timeout, s.ListValues, request) // an error only omits the note
	if names := listed.GetVanishedNodes(); len(names) > 0 {
		e.warn(vanishedText(names))
	}
}
