package console

import (
	"bytes"
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

func TestNoteAboutTheHostIsPrintedWithoutTheOutput(t *testing.T) {
	var got bytes.Buffer
	run := &secgossipv1.RunOutput{Incomplete: true, Hidden: true, Notes: []string{"a shutdown is scheduled"}}
	printer := NewRunPrinter(nil, "backup", &got, false)
	isHidden := printer.printHost(HostRun{Node: "a"}, []*secgossipv1.RunOutput{run}, true)
	if expected := "secgossip: on a, a shutdown is scheduled\n"; got.String() != expected || isHidden {
		t.Errorf("got %q and hidden output %t, expected only %q", got.String(), isHidden, expected)
	}
}
