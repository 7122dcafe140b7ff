package reconcile

import (
	"strings"
	"testing"
	"time"
)

func TestOnlyALaterSuccessfulEventWithATextEndsTheRetriesOfAValue(t *testing.T) {
	type run struct {
		time                      int // relative to the value
		payload, program, failure string
	}
	good := run{time: 1, payload: "good"}
	for name, c := range map[string]struct {
		runs      []run
		isRetried bool
	}{
		"a rollback":                    {[]run{good}, false},
		"a rollback and an empty event": {[]run{good, {time: 2}}, false},
		"a rollback and a failed event": {[]run{good, {time: 2, payload: "worse", failure: "exit code 1"}}, false},
		"no payload":                    {[]run{{time: 1}}, true},
		"a large payload":               {[]run{{time: 1, payload: strings.Repeat("x", MaxText+1)}}, true},
		"a failed event":                {[]run{{time: 1, payload: "good", failure: "exit code 1"}}, true},
		"an earlier event":              {[]run{{time: -1, payload: "good"}}, true},
		"an event from a wrong clock":   {[]run{{time: 48 * 3600 * 1000, payload: "good"}}, true},
		"an event for a former program": {[]run{{time: 1, payload: "good", program: "former"}}, true},
	} {
		var tracker Tracker
		wantClaim(t, &tracker, release(0), now, true)
		tracker.EndRun(release(0), nil, "exit code 1", now)
		for _, r := range c.runs {
			tracker.NoteEvent("deploy", r.program, release(r.time).Number, []byte(r.payload), r.failure)
		}
		if got, _ := tracker.ClaimRun(release(0), now.Add(time.Hour)); got != c.isRetried {
			t.Errorf("after %s, the value is retried: got %v, want %v", name, got, c.isRetried)
		}
		tracker.EndRun(release(0), nil, "exit code 1", now)
		wantClaim(t, &tracker, release(3), now, true) // no event blocks a later value
	}
}
