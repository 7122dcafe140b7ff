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
	const processes, scratch = "more resources; raise `processes`", "more resources; raise `scratch-size`"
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
		{stderr("sudo: unable to resolve host db-1: Name or service not known\r\n"), "", ""},
		{stderr("sudo: unable to resolve host db-1\nsudo: a password is required"), refusedUserChange, refusedUserChange},
		{stderr("tee: x: Read-only file system"), "", refusedWrite},
		{stderr("Jan  4 10:00:00 app[1]: cannot write /x: Read-only file system"), "", refusedWrite},
		{stderr("touch: cannot touch '/on/another/host': Read-only file system"), "", refusedWrite},
		{stderr("rm: cannot remove '/x': Read-only file system"), refusedWrite, refusedWrite},
		{stderr("/bin/sh: 1: eval: cannot create /x: Permission denied"), refusedWrite, refusedWrite},
		{stderr("/bin/sh: 1: eval: cannot create x: Read-only file system"), refusedWrite, refusedWrite},
		{stderr("/bin/sh: 1: eval: cannot open /etc/shadow: Permission denied"), "", ""},
		{stderr("/bin/sh: 1: eval: kill: Operation not permitted"), refusedSignal, refusedSignal},
		{stderr("app[1]: kill: Operation not permitted; too many open files"), "", ""},
		{stderr("du: cannot read directory '/root': Permission denied"), "", ""},
		{stderr("/bin/sh: 1: eval: Cannot fork"), processes, processes},
		{sandbox.Result{ReachedLimits: sandbox.ReachedLimits{Scratch: true}}, scratch, scratch},
		{sandbox.Result{Leftovers: sandbox.Leftovers{Processes: []string{"sleep"}}}, "", ""},
		{sandbox.Result{HasMissedMount: true}, refusedMount, refusedMount},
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

// A refusal would end the retries of a value.
func TestRunThatFailsByItselfGetsNoRefusal(t *testing.T) {
	r := sandbox.Result{
		HasStarted: true, ExitCode: 1, ReachedLimits: sandbox.ReachedLimits{Memory: true},
		Stderr: sandbox.Output{Head: []byte("/bin/sh: 1: eval: cannot create /x: Read-only file system")},
	}
	if got := ApplyRefusal(&r, false); got != "" || r.ExitCode != 1 {
		t.Errorf("got %q and exit code %d, expected only exit code 1", got, r.ExitCode)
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
