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
		losses := lossLog{logger: slog.New(slog.NewTextHandler(&log, nil))}
		losses.add(0)
		losses.add(10)
		losses.add(5)
		time.Sleep(lossLogInterval)
		losses.add(1)
		got, want := regexp.MustCompile(`count=\d+`).FindAllString(log.String(), -1), []string{"count=10", "count=16"}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
