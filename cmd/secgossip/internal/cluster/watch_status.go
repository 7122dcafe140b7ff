package cluster

import (
	"cmp"
	"context"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
)

// AskStatus fetches the health and the members once, and updates the view. It omits the parts that the client may
// not read, because the agent would refuse and audit each call.
func (w *Watcher) AskStatus(ctx context.Context) error { return w.askStatus(ctx, nil) }

// askStatus is like AskStatus. See readHealth for info.
func (w *Watcher) askStatus(ctx context.Context, info *secgossipv1.GetInfoResponse) error {
	membersNote := findMissingGrant(w.session, rpcauth.MembersRead)
	keysNote := findMissingGrant(w.session, rpcauth.KeysRead, rpcauth.KeysRotate)
	health, members, err := readGrantedHealth(ctx, w.session, membersNote == "", keysNote == "", info)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	w.updateView(func(view *Snapshot) {
		if err != nil {
			w.closeStreams()
			view.Problem = DescribeError(w.session.ExplainCallError(err))
			return
		}
		if view.Health.Node != "" && view.Health.Node != health.Node { // the client has switched to another agent
			w.closeStreams()
			view.WarningLines, view.WarningsNote = nil, cmp.Or(view.WarningsNote, askingAgent)
		}
		view.Problem = ""
		view.SeenAt, view.Health, view.Members = time.Now(), health,
			buildWatchedMembers(members.GetMembers(), health.Node)
		view.Authorities, view.MembersNote, view.KeysNote = members.GetAuthorities(), membersNote, keysNote
	})
	return err
}

// readGrantedHealth returns the parts of the health that the client may read. It always makes a call, so that a lost
// agent causes an error.
func readGrantedHealth(
	ctx context.Context, s *session.Session, canReadMembers, canReadKeys bool, info *secgossipv1.GetInfoResponse,
) (Health, *secgossipv1.ListMembersResponse, error) {
	switch {
	case !canReadMembers && canReadKeys:
		keys, err := rpc.CallWithTimeout(ctx, s.Timeout, s.ListKeys, new(secgossipv1.ListKeysRequest))
		return Health{Node: keys.GetNode(), Keys: KeysStatusOf(keys, time.Now())}, nil, err
	case !canReadMembers: // FetchTrust requires no grant
		_, err := rpc.CallWithTimeout(ctx, s.Timeout, s.FetchTrust, new(secgossipv1.FetchTrustRequest))
		return Health{}, nil, err
	}
	return readHealth(ctx, s, canReadKeys, info)
}

// ResultsGrantNote is the note for a client that may not ask for the results of events.
const ResultsGrantNote = "to see the results of events, use a client with the monitor grant or an event:NAME grant"

// CanAskOutcomes reports whether the client may ask the hosts for the results of events.
func CanAskOutcomes(s *session.Session) bool {
	return s.IsGranted(rpcauth.FireEvent, rpcauth.Monitor) || s.IsAllowed(rpcauth.OutcomeGrant)
}

// findMissingGrant returns a note that names the first verb, or "" if any verb or the host socket allows the call.
func findMissingGrant(s *session.Session, verbs ...rpcauth.Verb) string {
	if s.HasSocket() || s.IsGranted(verbs...) {
		return ""
	}
	return describeMissingGrant(verbs[0])
}

func describeMissingGrant(verb rpcauth.Verb) string {
	return "this requires a client with the " + string(verb) + " grant"
}
