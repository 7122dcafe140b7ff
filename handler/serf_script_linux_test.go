package handler

import (
	"fmt"
	"path/filepath"
	"testing"
)

// serfStyleScript uses only Serf's contract. It receives every event, and selects by name. %s is the file that it
// appends to.
const serfStyleScript = `#!/bin/bash
case "$SERF_USER_EVENT" in
note) cat >>'%s' ;;
esac
`

func TestScriptInSerfStyleRunsUnchanged(t *testing.T) {
	notes := write(t, filepath.Join(folder(t), "notes.txt"), "first\n", 0o600)
	giveToHandlerUser(t, notes)
	program := script(t, fmt.Sprintf(serfStyleScript, notes))
	config := Config{Specs: []Spec{everyEvent(program)}, Settings: Settings{Writable: []string{notes}}}

	for _, event := range []Event{
		{Kind: KindUser, Name: "note", Payload: []byte("second")},
		{Kind: KindUser, Name: "other", Payload: []byte("not selected")},
	} {
		if r := runConfig(t, config, event); !r.Done() {
			t.Errorf("event %s: got exit code %d, %v, %q, want success", event.Name, r.ExitCode, r.Err, r.Stderr)
		}
	}

	config.Settings.Writable = nil
	if r := runConfig(t, config, Event{Kind: KindUser, Name: "note", Payload: []byte("not granted")}); r.ExitCode != 1 {
		t.Errorf("without the grant: got exit code %d, %v, want 1 from the script", r.ExitCode, r.Err)
	}
	if got, want := read(t, notes), "first\nsecond\n"; got != want {
		t.Errorf("%s holds %q, want %q", notes, got, want)
	}
}
