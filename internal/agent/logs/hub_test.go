package logs

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func TestReaderGetsSameLinesAsLog(t *testing.T) {
	var log bytes.Buffer
	hub := NewHub()
	logger := slog.New(slog.NewMultiHandler(Log{Output: &log}.Handler(slog.LevelInfo), hub.Handler())).With("at", "web-1")
	logger.Info("one", "text", "two\nlines")
	r, ok := hub.OpenReader(slog.LevelInfo, false)
	if !ok {
		t.Fatal("not opened")
	}
	logger.Warn("two")
	logger.Debug("not for anybody")
	lines, dropped := r.Take()
	// The timestamps match, because both handlers receive the same record.
	if got := strings.Join(lines, "\n") + "\n"; got != log.String() || dropped != 0 {
		t.Errorf("%q, %d lost, want %q", got, dropped, log.String())
	}
}

func TestReaderLevelIsIndependentOfLogLevel(t *testing.T) {
	var log bytes.Buffer
	hub := NewHub()
	logger := slog.New(slog.NewMultiHandler(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}), hub.Handler()))
	all, _ := hub.OpenReader(slog.LevelDebug, false)
	warnings, _ := hub.OpenReader(slog.LevelWarn, false)
	logger.Debug("small")
	logger.Warn("large")
	if lines, _ := all.Take(); len(lines) != 2 {
		t.Errorf("%q for whoever wants all", lines)
	}
	if lines, _ := warnings.Take(); len(lines) != 1 || !strings.Contains(lines[0], "msg=large") {
		t.Errorf("%q for whoever wants warnings", lines)
	}
	all.Close()
	if logger.Enabled(t.Context(), slog.LevelDebug) {
		t.Error("debug lines are written for nobody")
	}
	if log.Len() > 0 {
		t.Errorf("the log has %q", log.String())
	}
}

func TestMonitorIsBounded(t *testing.T) {
	hub := NewHub()
	logger := slog.New(hub.Handler())
	slow, _ := hub.OpenReader(slog.LevelInfo, false)
	const count = 5000
	for i := range count {
		logger.Info(fmt.Sprintf("line-%d", i))
	}
	lines, dropped := slow.Take()
	if len(lines) != maxPendingLines || dropped != count-maxPendingLines || !strings.HasSuffix(lines[len(lines)-1], "line-4999") {
		t.Errorf("%d lines, %d lost, the last %q", len(lines), dropped, lines[len(lines)-1])
	}
	late, _ := hub.OpenReader(slog.LevelInfo, false)
	if lines, _ := late.Take(); len(lines) != maxHistoryLines || !strings.HasSuffix(lines[0], fmt.Sprintf("line-%d", count-maxHistoryLines)) {
		t.Errorf("%d lines were kept, the first %q", len(lines), lines[0])
	}
	for len(hub.readers) < maxReaders {
		hub.OpenReader(slog.LevelInfo, false)
	}
	if _, ok := hub.OpenReader(slog.LevelInfo, false); ok {
		t.Errorf("more than %d streams", maxReaders)
	}
}

func TestOtherLinesDisplaceNoWarning(t *testing.T) {
	hub := NewHub()
	logger := slog.New(hub.Handler())
	logger.Warn("early")
	for range maxHistoryLines {
		logger.Info("event")
	}
	r, _ := hub.OpenReader(slog.LevelWarn, false)
	if lines, _ := r.Take(); len(lines) != 1 || !strings.Contains(lines[0], "msg=early") {
		t.Errorf("got %q, want the early warning", lines)
	}
}
