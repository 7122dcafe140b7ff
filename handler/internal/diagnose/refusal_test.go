package diagnose

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
)

func TestRefusalReplacesASuccess(t *testing.T) {
	sockets := func(kinds sandbox.RefusalKinds) sandbox.Result {
		return sandbox.Result{Refused: sandbox.Refusals{Kinds: kinds}}
	}
	stderr := func(text string) sandbox.Result { return sandbox.Result{Stderr: sandbox.Output{Head: []byte(text)}} }
	for _, row := range []struct {
		result       sandbox.Result
		event, query Refusal
	}{
		{sandbox.Result{}, "", ""},
		{sockets(sandbox.RefusedNetwork), refusedNetwork, refusedNetwork},
		{sockets(sandbox.RefusedUnixSocket), refusedUnixSocket, refusedUnixSocket},
		{sockets(sandbox.RefusedSyslog), "", ""},
		{stderr("Password: su: Authentication failure"), refusedUserChange, refusedUserChange},
		{stderr("x\nsudo: The \"no new privileges\" flag is set"), refusedUserChange, refusedUserChange},
		{stderr("runuser: may not be used by non-root users"), refusedUserChange, refusedUserChange},
		{stderr("Jan  4 10:00:00 web-1 sudo: no new privileges; are you root?"), "", ""},
		{stderr("tee: x: Read-only file system"), "", refusedWrite},
		{stderr("/bin/sh: 1: eval: cannot create /x: Permission denied"), "", refusedWrite},
		{stderr("/bin/sh: 1: eval: kill: Operation not permitted"), "", refusedSignal},
		{stderr("du: cannot read directory '/root': Permission denied"), "", ""},
		{sandbox.Result{ReachedLimits: sandbox.ReachedLimits{Scratch: true}}, "", refusedLimit},
	} {
		for isAnswer, expected := range map[bool]Refusal{false: row.event, true: row.query} {
			r := row.result
			r.HasStarted, r.WholeStdout = true, []byte("down")
			got := ApplyRefusal(&r, isAnswer)
			if got != expected || r.HasSucceeded() != (got == "") || (r.WholeStdout == nil) != (isAnswer && got != "") {
				t.Errorf("%+v, answer %t: got %q and %+v, expected %q", row.result, isAnswer, got, r, expected)
			}
		}
	}
}

func TestRefusedSocketGetsOneNoteWithItsSetting(t *testing.T) {
	for kind, setting := range map[sandbox.RefusalKinds]string{
		sandbox.RefusedNetwork: "`network: yes`", sandbox.RefusedUnixSocket: "`unix-sockets: yes`",
		sandbox.RefusedSyslog: "`unix-sockets: yes`",
	} {
		stderr := sandbox.Output{Head: []byte("a: Operation not permitted\nb: Address family not supported")}
		notes, isIncomplete := collectNotes(Run{}, sandbox.Result{Refused: sandbox.Refusals{Kinds: kind}, Stderr: stderr})
		if len(notes) != 1 || !strings.Contains(notes[0], setting) || !isIncomplete {
			t.Errorf("%d: got the notes %q, incomplete %t, expected one note with %s", kind, notes, isIncomplete, setting)
		}
	}
}
