package problem

import (
	"regexp"
	"strings"
	"testing"
)

func TestArgumentsAreDataInTextsAndCommands(t *testing.T) {
	d := Declaration{
		Text: "{1} has {2} files",
		Fix:  Do("run {} for {1}, then {}", Here("ls {1}/x"), OnKeeper("secgossip evict {2}")),
	}
	p := d.New("a {2} {}; b", 7)
	if want := "a {2} {}; b has 7 files"; p.What != want {
		t.Errorf("got %q, want %q", p.What, want)
	}
	if want := "run `ls 'a {2} {}; b'/x` for a {2} {}; b, then `keeper: secgossip evict 7`"; FixOf(&p).Labeled() != want {
		t.Errorf("got %q, want %q", FixOf(&p).Labeled(), want)
	}
}

// A health report with another code is invalid.
func TestCodesFitIntoHealthReports(t *testing.T) {
	for _, code := range Codes() {
		if !regexp.MustCompile(`^[a-z0-9-]{1,32}$`).MatchString(code) {
			t.Errorf("got the code %q, want up to 32 lower-case letters, digits and dashes", code)
		}
	}
}

func TestTextsOfEarlierReleasesGetCodes(t *testing.T) {
	for text, want := range map[string]string{
		"b: handler 0 (x) is degraded: it cannot run, and is tried again: time limit": "handler-cannot-run",
		"handler 0 (x) is degraded: the latest run was killed by the time limit":      "handler-timeout",
		"handler 0 (x) is degraded: too slow: the oldest events are dropped":          "handler-slow",
		"handler 0 (x) failed for user:deploy at 2026-01-01T00:00:00Z (exit code 1)":  "handler-failed",
		"no member can open a TCP connection to this host at 192.0.2.1:7946":          "tcp-blocked",
		"no UDP packet of the other members reaches this host at 192.0.2.1:7946":      "udp-blocked",
		"value v is not completed: x|The agent repeats the run by itself":             "value-failed",
		"value v is not completed: x|let any client set it again":                     "value-not-run",
		"value v is not completed: x|wait: `secgossip get v` shows the progress":      "value-pending",
		"the values of this host differ from those of other members":                  "values-differ",
		"a text of a Go program": "unknown",
	} {
		description, fix, _ := strings.Cut(text, "|")
		if got := CodeOfOlderText(description, fix); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// While a member has protocol 1.9 or lower, today's agents send no codes either.
func TestTodaysTextsGetTheirCodes(t *testing.T) {
	details := map[*Declaration]string{HandlerCannotRun: "it cannot run", HandlerSlow: "too slow"}
	for _, d := range []*Declaration{
		HandlerCannotRun, HandlerSlow, HandlerTimeout, HandlerDropped, HandlerChanged, HandlerFailed,
		HandlerFailedForValue, HandlerIncomplete, ActionInterrupted, EventLate, EventsExpired, EventsLost, NotJoined,
		NoAnswer, Flapping, NoKeeper, EpochBehind, FilesUnwritable, AuditUnwritable, ClockWrong, RestartNeeded,
		TCPBlocked, UDPBlocked, UDPOutBlocked, RootOnHost, KeysStolen, NodeCopied, InvitationReused, StatementsEnded,
		ValueFailed, ValueNotRun, ValueStarting, ValueRunning, ValuesDiffer,
	} {
		p := d.New("a", details[d], "c", "d", "e")
		if got := CodeOfOlderText(p.What, FixOf(&p).String()); got != d.Code {
			t.Errorf("%q: got %s, want %s", p.What, got, d.Code)
		}
	}
}
