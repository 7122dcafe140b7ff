package eventcmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/runs/verdict"
)

func TestLargeClusterGetsLinesOnlyForHostsWithProblems(t *testing.T) {
	states := make(map[string]verdict.State)
	for i := range 1000 {
		states[fmt.Sprint("web-", i)] = []verdict.State{verdict.Done, verdict.NotStarted}[i%2]
	}
	states["web-7"], states["web-8"], states["web-9"] = verdict.Failed, verdict.Failed, verdict.NotReceived
	var got strings.Builder
	writeHostLines(&got, listHostLines(states), "id")
	const expected = "web-7: failed\nweb-8: failed\nweb-9: not received\n499 hosts: done\n498 hosts: not started\nid\n"
	if got.String() != expected {
		t.Errorf("got %q, expected %q", got.String(), expected)
	}
}
