package runlog

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTheOutageCountsAgainstAQueuedEvent(t *testing.T) {
	const life = 5 * time.Minute
	for name, test := range map[string]struct {
		outage time.Duration
		bootID string
		reason string // a part of it; empty if the event may run
	}{
		"restart":       {time.Second, "first", ""},
		"whole life":    {life, "first", ""},
		"longer outage": {life + clockTolerance, "first", "down for longer"},
		"weekend":       {72 * time.Hour, "first", "down for longer"},
		"boot":          {time.Second, "second", "booted"},
		"unknown boot":  {time.Second, "", "booted"},
	} {
		synctest.Test(t, func(t *testing.T) {
			folder, event := t.TempDir(), newEvent(1)
			l := startLog(t, folder)
			deliverTo(l, event, "dump")
			for range 120 {
				time.Sleep(time.Minute)
				l.Prune(hasHistory)
			}
			check(t, l.Close())
			time.Sleep(test.outage)
			for range 2 { // the first agent ends before it gets the event, and must not hide the outage
				l = Open(Config{Folder: folder, HasRunBefore: true, BootID: test.bootID}, noLog)
				check(t, l.Sync())
				l.Prune(hasHistory)
				check(t, l.Close())
			}
			got := l.FindStallReason(life)
			if !l.IsAwaited(event.Record) || (got == "") != (test.reason == "") || !strings.Contains(got, test.reason) {
				t.Errorf("%s: got the reason %q, expected %q for an awaited event", name, got, test.reason)
			}
			other := event.Record
			other.Expires++
			if l.IsAwaited(other) || l.IsAwaited(newEvent(2).Record) {
				t.Error("got a queued job for another event, expected none")
			}
		})
	}
}
