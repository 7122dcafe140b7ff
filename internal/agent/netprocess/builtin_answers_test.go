package netprocess

import (
	"encoding/hex"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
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
	oneGoodRun, err := cose.Marshal([][3]uint32{{0, 1, 0}, {}, {}})
	check(t, err)
	wait := question.Outcome{IDs: []outcome.ID{outcome.ID(id)}, IsHeld: true}
	got, err := outcome.DecodeWaitAnswer(s.askWhileResponding(wait.Request(), bot, oneGoodRun))
	if err != nil || got.Failures != 1 {
		t.Errorf("the host has signed %+v (%v), want one failure", got, err)
	}
	load := rpcauth.QueryRequest{Name: "load", Timeout: time.Minute}
	if got := s.askWhileResponding(load, bot, []byte("0.5")); string(got) != "0.5" {
		t.Errorf("an ordinary query: got %q, want the answer of the client", got)
	}
}
