package netprocess

import (
	"testing"
	"time"
)

func TestEventFromTheFutureHidesNoRollback(t *testing.T) {
	now := time.Now()
	for lead, want := range map[time.Duration]string{time.Minute: "v2", time.Hour: "v1"} {
		var latest latestEvents
		latest.note("deploy", uint64(now.Add(lead).UnixMilli()), []byte("v2"))
		latest.note("deploy", uint64(now.UnixMilli()), []byte("v1"))
		if got := string(latest.lookUp("deploy").Text); got != want {
			t.Errorf("v2 is %v ahead: the latest event is %s, want %s", lead, got, want)
		}
	}
}
