package client_test

import (
	"fmt"
	"testing"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// The host first counts the event as waiting, and then has no record, because no handler has matched.
func TestUnmatchedEventIsNoRestart(t *testing.T) {
	if testing.Short() {
		t.Skip("starts an agent and a node")
	}
	dir := startAgent(t)
	waiting := uint32(1)
	answer := func(q secgossip.Query) {
		payload, _ := cose.Marshal([][3]uint32{{waiting, 0, 0}, {}})
		waiting = 0
		_ = q.Respond(payload) // without an answer, the result below is wrong
	}
	startProgram(t, dir, "idle", secgossip.Config{
		ObservedBuiltins: []string{rpcauth.OutcomeQuery}, Observer: secgossip.Callbacks{OnQuery: answer},
	})
	agent := openClient(t, dir)
	event, err := agent.Fire(t.Context(), rpcauth.EventRequest{Name: "deploy", Nodes: []string{"idle"}})
	if err != nil {
		t.Fatal(err)
	}
	hosts, err := agent.Wait(t.Context(), event)
	if got, want := fmt.Sprint(hosts), "[{idle no handler 0 0}]"; got != want || err != nil {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}
