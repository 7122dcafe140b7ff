package main

import (
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/client"
)

func TestWaitFlagAcceptsADurationOrDone(t *testing.T) {
	for text, want := range map[string]eventWait{
		"10s": {limit: 10 * time.Second}, "5 min": {limit: 5 * time.Minute},
		"done": {limit: defaultHandlerWait, isForHandlers: true}, "Done": {limit: defaultHandlerWait, isForHandlers: true}, "done:20m": {limit: 20 * time.Minute, isForHandlers: true},
		"": {}, "done:": {}, "done20m": {}, "donee": {}, "0s": {}, "done:2h": {}, "30": {},
	} {
		var got eventWait
		if err := got.Set(text); got != want || (err == nil) == (want == eventWait{}) {
			t.Errorf("%q: got %+v, %v, want %+v", text, got, err, want)
		}
		again := eventWait{}
		if want != again && (again.Set(got.String()) != nil || again != got) {
			t.Errorf("%q is written as %q, which is read as %+v", text, got.String(), again)
		}
	}
}

func TestHostResultsDetermineTheExitCode(t *testing.T) {
	for states, test := range map[string]struct {
		code int
		text string
	}{
		"done,done":                       {exitDone, ""},
		"done,no handler":                 {exitDone, ""},
		"no handler,no handler":           {exitFailed, "no host has a handler"},
		"":                                {exitFailed, "no host has a handler"},
		"done,not received,running":       {exitSilent, "handlers are not done on c; not received by b"},
		"failed,not received,done":        {exitFailed, "handlers failed on a; not received by b"},
		"not run,done":                    {exitFailed, "handlers never run on a"},
		"unknown,done":                    {exitSilent, "received, but no result from a"},
		"failed,not run,running,not sent": {exitFailed, "handlers failed on a; handlers never run on b; handlers are not done on c"},
	} {
		var hosts []client.HostResult
		for i, state := range strings.FieldsFunc(states, func(r rune) bool { return r == ',' }) {
			hosts = append(hosts, client.HostResult{Node: string(rune('a' + i)), State: state})
		}
		err := resultError("00", hosts)
		code, text := exitDone, ""
		if err != nil {
			code, text = exitCode(err), err.Error()
		}
		if code != test.code || !strings.Contains(text, test.text) {
			t.Errorf("%s: got %d, %q, want %d, %q", states, code, text, test.code, test.text)
		}
	}
}
