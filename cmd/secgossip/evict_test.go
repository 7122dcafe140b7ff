package main

import (
	"fmt"
	"testing"
	"time"
)

func TestHostThatWasEnrolledAgainIsListedOnce(t *testing.T) {
	at := func(hour int) time.Time { return time.Date(2026, 12, 22, hour, 0, 0, 0, time.UTC) }
	rows := enrollmentRows([]enrollmentView{
		{Kind: "node", Name: "web-2", StartTime: at(9)}, {Kind: "node", Name: "web-2", StartTime: at(11)}, {Kind: "node", Name: "web-2", StartTime: at(11)},
		{Kind: "node", Name: "web-2", StartTime: at(10)}, {Kind: "client", Name: "web-2", StartTime: at(8)},
	})
	want := "[[KIND NAME SINCE INVITED BY RIGHTS] [node web-2 2026-12-22 11:00 UTC  ] [client web-2 2026-12-22 08:00 UTC  ]]"
	if got := fmt.Sprint(rows); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
