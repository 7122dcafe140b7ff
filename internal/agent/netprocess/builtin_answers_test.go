package netprocess

import (
	"encoding/hex"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/rpcauth"
)

// askWhileResponding returns the verified answer to a query of the administrator. The responder gets the id of the
// query, which each member can read.
func (s *scene) askWhileResponding(req rpcauth.QueryRequest, responder *sceneClient, payload []byte) (answer []byte) {
	_, err := s.admin.Ask(s.t.Context(), req, client.QueryCallbacks{
		Began: func(id string, _ *secgossipv1.PrepareQueryResponse) {
			_, _ = responder.RespondQuery(s.t.Context(),
				&secgossipv1.RespondQueryRequest{QueryId: id, Payload: payload})
		},
		Replied: func(r client.Reply) { answer = r.Payload },
	})
	check(s.t, err)
	return answer
}

func TestClientCannotAnswerABuiltinQuery(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a handler")
	}
	if !canRunHandlers(t) {
		t.Skip("this machine has no sandbox")
	}
	s := newScene(t, "event-handler=user:deploy=sleep 3; exit 1", "event-handler=query:load=sleep 3")
	bot := s.issueClient("bot", "answer:*")
	event, err := s.admin.Fire(t.Context(), rpcauth.EventRequest{Name: "deploy"})
	check(t, err)
	id, err := hex.DecodeString(event.ID)
	check(t, err)
	done := &secgossipv1.EventState{HasRecord: true, Jobs: []*secgossipv1.JobState{{State: "done"}}}
	oneGoodRun, err := proto.Marshal(&secgossipv1.RunReport{Events: []*secgossipv1.EventState{done}})
	check(t, err)
	wait := question.Report{IDs: []outcome.ID{outcome.ID(id)}, IsHeld: true}
	got, err := wait.ParseAnswer(s.askWhileResponding(wait.Request(), bot, oneGoodRun))
	if err != nil || verdict.OfEvent(got.GetEvents()[0], false).State != verdict.Failed {
		t.Errorf("the host has signed %v (%v), want one failure", got, err)
	}
	load := rpcauth.QueryRequest{Name: "load", Timeout: time.Minute}
	if got := s.askWhileResponding(load, bot, []byte("0.5")); string(got) != "0.5" {
		t.Errorf("an ordinary query: got %q, want the answer of the client", got)
	}
}
