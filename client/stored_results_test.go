package client_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// Each host first reports a waiting handler, and then no handler.
func TestVanishedHandlerIsARestartOnlyIfTheHostForgetsResults(t *testing.T) {
	if testing.Short() {
		t.Skip("starts an agent and two nodes")
	}
	dir := startAgent(t)
	storage := outcome.StorageID()
	for name, storageRuns := range map[pki.Name]uint32{"forgets": 0, "stores": 1} {
		waiting := uint32(1)
		answer := func(q secgossip.Query) {
			counts := [][3]uint32{{waiting, 0, 0}, {}}
			waiting = 0
			if bytes.HasPrefix(q.Payload, storage[:]) {
				counts[0][1] = storageRuns
			}
			payload, _ := cose.Marshal(counts)
			_ = q.Respond(payload) // without an answer, the result below is wrong
		}
		startProgram(t, dir, name, secgossip.Config{
			ObservedBuiltins: []string{rpcauth.OutcomeQuery}, Observer: secgossip.Callbacks{OnQuery: answer},
		})
	}
	agent := openClient(t, dir)
	event, err := agent.Fire(t.Context(), rpcauth.EventRequest{Name: "deploy", Nodes: []string{"forgets", "stores"}})
	if err != nil {
		t.Fatal(err)
	}
	hosts, err := agent.Wait(t.Context(), event)
	if got, want := fmt.Sprint(hosts), "[{forgets restarted 0 0} {stores no handler 0 0}]"; got != want || err != nil {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}
