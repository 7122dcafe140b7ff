package question

import (
	"maps"
	"math/rand/v2"
	"regexp"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

// A host that knows no cursors treats it as tag filters, so these must be valid and select that host.
func TestCursorSelectsEveryHostAndArrivesUnchanged(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		cursor := make(Cursor)
		cursor.AddEvent("6e1f0a2b")
		for handler := range random.Uint32N(30) {
			received := Offsets{random.Uint64() >> random.IntN(64), random.Uint64N(1 << 16)}
			cursor.SetOffsets(Run{"web-1", handler, random.Int64()}, received)
		}
		req := Value{Name: "deploy", Nodes: []string{"web-1"}, Detail: Output, Cursor: cursor}.Request()
		if err := req.Check(); err != nil {
			t.Fatalf("got %v for %v, want a valid query", err, req.Tags)
		}
		for _, filter := range req.Tags {
			expression := regexp.MustCompile("^(?:" + filter.Expr + ")$")
			if !expression.MatchString("") || !expression.MatchString("any\nvalue") {
				t.Fatalf("got the filter %v, want a filter that matches any value", filter)
			}
		}
		if got := ParseCursor(req.Tags); !maps.Equal(got, cursor) {
			t.Fatalf("got %v, want %v", got, cursor)
		}
	}
}

func TestCursorKeepsHostsAndEventsApart(t *testing.T) {
	cursor, begin := make(Cursor), time.Unix(1, 0)
	cursor.AddEvent("own")
	cursor.SetOffsets(NewRun("web-1", 0, begin), Offsets{7, 9})
	if !cursor.HasEvent("own") || cursor.HasEvent("other") {
		t.Errorf("got %v, want only the added event", cursor)
	}
	for node, want := range map[string]Offsets{"web-1": {7, 9}, "web-2": {}} {
		if got := cursor.Offsets(NewRun(node, 0, begin)); got != want {
			t.Errorf("%s: got %v, want %v", node, got, want)
		}
	}
}

func FuzzParseCursor(f *testing.F) {
	for _, text := range []string{"", "AAAA", "AAAAAAAA", "AQIDBP___________wEA", "*"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		cursor := ParseCursor([]rpcauth.TagFilter{{Tag: cursorTag, Expr: cursorPrefix + text}})
		if again := ParseCursor(cursor.encodeFilters()); !maps.Equal(again, cursor) {
			t.Errorf("%q: got %v after encoding, want %v", text, again, cursor)
		}
	})
}
