package service

import (
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLossesOfAStreamAreLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		losses := droppedRecordLog{logger: slog.New(slog.NewTextHandler(&log, nil))}
		losses.countDropped(0)
		losses.countDropped(10)
		losses.countDropped(5)
		time.Sleep(lossLogInterval)
		losses.countDropped(1)
		got, want := regexp.MustCompile(`count=\d+`).FindAllString(log.String(), -1), []string{"count=10", "count=16"}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
