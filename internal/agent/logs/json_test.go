package logs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/hostiletext"
)

// Every record becomes exactly one JSON object with unchanged values.
func TestHostileTextsStayInTheirFieldOfAJSONLog(t *testing.T) {
	for _, text := range hostiletext.Texts(1, 500, "file") {
		var out bytes.Buffer
		slog.New(slog.NewTextHandler(NewFormatWriter(JSON, &out), nil)).Warn(text, "node", text, "count", 3)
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
	fmt.Fprint(NewFormatWriter(JSON, &out), "secgossip: a is ignored\nso is b\n==> running\n\n    Cluster: 'demo'\n"+
		"secgossip: error: bind: in use\ntag: invalid\n")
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
