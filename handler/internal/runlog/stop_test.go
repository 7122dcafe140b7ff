package runlog

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func newStop(client byte, name string) Stop {
	return Stop{Name: name, LTime: uint64(time.Now().UnixMilli()), Client: "c", ClientKey: [32]byte{client}}
}

func TestStopOutlastsRestartsUntilNoEventCanArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		folder, stop := t.TempDir(), newStop(1, "dump")
		l := startLog(t, folder)
		check(t, l.AddStop(stop))
		for range 2 {
			check(t, l.Close())
			l = openLog(t, folder)
			l.file.needsRewrite = true
			check(t, l.Sync())
		}
		time.Sleep(stopLife)
		if got := l.ListStops(stop.LTime - 1); !slices.Equal(got, []Stop{stop}) || len(l.ListStops(stop.LTime)) > 0 {
			t.Errorf("got %v, expected the stop for earlier events only", got)
		}
		time.Sleep(time.Second)
		if got := l.ListStops(0); len(got) > 0 {
			t.Errorf("got %v after its life, expected no stop", got)
		}
	})
}

func TestStopsOfAClientCrowdOutNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLog(t, t.TempDir())
		for client := range byte(4) {
			for number := range maxClientStops {
				check(t, l.AddStop(newStop(client, fmt.Sprint("job-", number))))
			}
			if err := l.AddStop(newStop(client, "dump")); err == nil ||
				!strings.Contains(err.Error(), "different stops") {
				t.Errorf("got %v beyond the share of a client, expected a refusal", err)
			}
		}
		check(t, l.AddStop(newStop(9, "dump")))
	})
}

func TestRepeatedStopsDoNotFillTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		folder := t.TempDir()
		l := startLog(t, folder)
		for number := range 5 * MaxEnded {
			time.Sleep(time.Millisecond)
			check(t, l.AddStop(newStop(1, fmt.Sprint("job-", number%maxClientStops))))
			if number%100 == 0 {
				check(t, l.Sync())
			}
		}
		if size, limit := len(readLines(t, folder)), 2<<20; size > limit {
			t.Errorf("got a file of %d bytes, expected at most %d", size, limit)
		}
	})
}
