package logs

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/hostiletext"
)

// Every record becomes exactly one JSON object with unchanged values.
func TestHostileTextsStayInTheirFieldOfAJSONLog(t *testing.T) {
	for _, text := range hostiletext.Texts(1, 500, "file") {
		var out bytes.Buffer
		slog.New(Log{Output: &out, Format: JSON}.Handler(slog.LevelInfo)).Warn(text, "node", text, "count", 3)
		var got map[string]string
		if err := json.Unmarshal(out.Bytes(), &got); err != nil || strings.Count(out.String(), "\n") != 1 {
			t.Fatalf("%q: %v: %s", text, err, &out)
		}
		// JSON replaces invalid UTF-8 with U+FFFD.
		want := string([]rune(text))
		if got["level"] != "WARN" || got["msg"] != want || got["node"] != want || got["count"] != "3" || got["time"] == "" || len(got) != 5 {
			t.Errorf("%q: got %s", text, &out)
		}
	}
}

func TestLinesWithoutKeysAreMessagesOfAJSONLog(t *testing.T) {
	var out bytes.Buffer
	log := Log{Output: &out, Format: JSON}
	log.Print(slog.LevelWarn, "secgossip: ", "a is ignored\nso is b")
	log.Announce("running\n\n    Cluster: 'demo'")
	log.Print(slog.LevelError, "secgossip: error: ", "bind: in use\ntag: invalid")
	var got []string
	for line := range strings.Lines(out.String()) {
		var one struct{ Time, Level, Msg string }
		if err := json.Unmarshal([]byte(line), &one); err != nil || one.Time == "" {
			t.Fatalf("%v: %s", err, line)
		}
		got = append(got, one.Level+" "+one.Msg)
	}
	want := "WARN a is ignored|WARN so is b|INFO running|INFO Cluster: 'demo'|ERROR bind: in use|ERROR tag: invalid"
	if strings.Join(got, "|") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

func TestLinesHaveTheirPriority(t *testing.T) {
	for _, format := range []string{Text, JSON} {
		var out bytes.Buffer
		log := Log{Output: &out, Format: format, IsJournal: true}
		for _, level := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
			slog.New(log.Handler(slog.LevelDebug)).Log(t.Context(), level, "a level=ERROR\n<0>of its own")
		}
		log.Announce("running\n    Cluster: 'demo'")
		log.Print(slog.LevelError, "secgossip: error: ", "two problems\n<0>the second")
		var got []string
		for line := range strings.Lines(out.String()) {
			got = append(got, line[:3])
		}
		if expected := "<7> <6> <4> <3> <6> <6> <3> <3>"; strings.Join(got, " ") != expected {
			t.Errorf("got %s, expected %s for\n%s", got, expected, &out)
		}
	}
}

func TestValuesLookAsInSlogsTextFormat(t *testing.T) {
	var got, expected bytes.Buffer
	both := slog.NewMultiHandler(Log{Output: &got}.Handler(slog.LevelInfo), slog.NewTextHandler(&expected, nil))
	slog.New(both).With("at", "web-1").Info("all kinds", "time_of_day", time.Now(), "took", time.Second, "share", 0.25,
		"error", errors.New(`a "b"`), "address", netip.Addr{}, "none", (*netip.Addr)(nil), "list", []string{"a", "b"},
		"bytes", []byte("a\n"), "nothing", nil, "count", 3, "done", true)
	if got.String() != expected.String() {
		t.Errorf("got %s, expected %s", &got, &expected)
	}
}

func TestRewrittenTextIsQuoted(t *testing.T) {
	var out bytes.Buffer
	log := Log{Output: &out, Format: JSON, Rewrite: strings.NewReplacer("/proc/self/fd/4", `/srv/"home"`).Replace}
	slog.New(log.Handler(slog.LevelInfo)).Warn("cannot read", "error", errors.New("open /proc/self/fd/4/node"))
	var got struct{ Error string }
	if err := json.Unmarshal(out.Bytes(), &got); err != nil || got.Error != `open /srv/"home"/node` {
		t.Errorf("got %s, %v, expected the path of the home", &out, err)
	}
}

// Scripts for Serf wait for these exact lines.
func TestLogLinesHaveSerfsFormat(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for _, test := range []struct {
		level    slog.Level
		message  string
		attrs    []any
		expected string
	}{
		{slog.LevelInfo, MemberEvent, []any{"event", "member-join", "node", "web-1", "address", "192.0.2.1:7946"}, "[INFO] serf: EventMemberJoin: web-1 192.0.2.1"},
		{slog.LevelInfo, MemberEvent, []any{"event", "member-failed", "node", "web-1", "address", "[2001:db8::1]:7"}, "[INFO] serf: EventMemberFailed: web-1 2001:db8::1"},
		{slog.LevelInfo, MemberEvent, []any{"event", "member-update", "node", "web-1", "address", "192.0.2.1:7946"}, "[INFO] serf: EventMemberUpdate: web-1"},
		{slog.LevelInfo, MemberEvent, []any{"event", "member-"}, "[INFO] agent: member event event=member-"},
		{slog.LevelInfo, UserEvent, []any{"event", "deploy", "event_id", "00"}, "[INFO] agent: Received event: user-event: deploy"},
		{slog.LevelInfo, Query, []any{"query", "load", "event_id", "00"}, "[INFO] agent: Received event: query: load"},
		{slog.LevelError, "rpc failed", []any{"error", `two "words"`, "n", 1}, `[ERR] agent: rpc failed error="two \"words\"" n=1`},
		{slog.LevelWarn, "x", nil, "[WARN] agent: x"},
	} {
		var out bytes.Buffer
		hub := NewHub()
		record := slog.NewRecord(at, test.level, test.message, 0)
		record.Add(test.attrs...)
		both := slog.NewMultiHandler(Log{Output: &out, Format: Serf}.Handler(slog.LevelInfo), hub.Handler())
		if err := both.Handle(t.Context(), record); err != nil {
			t.Fatal(err)
		}
		expected := at.Local().Format("2006/01/02 15:04:05 ") + test.expected
		if out.String() != "    "+expected+"\n" {
			t.Errorf("agent: got %q, expected %q", &out, expected)
		}
		reader, _ := hub.OpenReader(slog.LevelInfo, true)
		if lines, _ := reader.Take(); len(lines) != 1 || lines[0] != expected {
			t.Errorf("monitor: got %q, expected %q", lines, expected)
		}
	}
}
