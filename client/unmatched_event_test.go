package client_test

import (
	"testing"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// The host first counts the event as waiting, and then has no record, because no handler has matched.
func TestUnmatchedEventIsNoRestart(t *testing.T) {
	if testing.Short() {
		t.Skip("starts an agent and a node")
	}
	dir := startAgent(t)
	jobs := []string{"queued"}
	answer := func(q secgossip.Query) {
		payload := reportJobs(q, jobs...)
		jobs = nil
		_ = q.Respond(payload) // without an answer, the result below is wrong
	}
	startProgram(t, dir, "idle", secgossip.Config{
		ObservedBuiltins: []string{rpcauth.ReportQuery, rpcauth.WaitQuery},
		Observer:         secgossip.Callbacks{OnQuery: answer},
	})
	agent := openClient(t, dir)
	event, err := agent.Fire(t.Context(), rpcauth.EventRequest{Name: "deploy", Nodes: []string{"idle"}})
	if err != nil {
		t.Fatal(err)
	}
	hosts, err := agent.Wait(t.Context(), event)
	if err != nil || len(hosts) != 1 || hosts[0].State != client.StateNoHandler || hosts[0].Runs > 0 {
		t.Errorf("got %+v, %v, want one host without a handler", hosts, err)
	}
}
