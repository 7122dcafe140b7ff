package runner

import (
	"bytes"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

// Threat L15.
func TestHistoryShowsOnlyWhatTheGrantsAllow(t *testing.T) {
	own, other := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	runs := []outcome.JobRun{
		{Event: "reset", Argument: []byte("mine"), IsPayload: true, ClientKey: own},
		{Event: "reset", Argument: []byte("theirs"), IsPayload: true, ClientKey: other},
		{Event: "reset-prod", Argument: []byte("choice"), ClientKey: other},
		{Event: "reset-prod", Argument: []byte("choice"), ClientKey: other, StopRefusal: "another client"},
	}
	for grant, expected := range map[rpcauth.Grant]string{
		"event:reset": "reset mine,reset , ",
		"event:*":     "reset mine,reset ,reset-prod choice,reset-prod choice",
		"monitor":     "reset mine,reset theirs,reset-prod choice,reset-prod choice",
	} {
		token := &rpcauth.Token{Key: own, Grants: []rpcauth.Grant{grant}}
		list, err := outcome.ParseJobList(encodeReadableRuns(outcome.JobList{Runs: runs}, token))
		check(t, err)
		var rows []string
		for _, run := range list.Runs {
			rows = append(rows, run.Event+" "+string(run.Argument))
		}
		if got := strings.Join(rows, ","); got != expected {
			t.Errorf("%s: got %q, expected %q", grant, got, expected)
		}
	}
}
