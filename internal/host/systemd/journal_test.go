package systemd

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func TestLinesHaveTheirPriority(t *testing.T) {
	var out bytes.Buffer
	logger := slog.New(slog.NewTextHandler(journal{&out}, &slog.HandlerOptions{Level: slog.LevelDebug}))
	for _, level := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
		logger.Log(context.Background(), level, "a level=ERROR\n<0>of its own")
	}
	fmt.Fprint(journal{&out}, "==> running\n    Cluster: 'demo'\n")
	fmt.Fprint(journal{&out}, "secgossip: error: two problems\nthe second\n")
	fmt.Fprint(journal{&out}, `{"time":"2026","level":"WARN","msg":"level=ERROR"}`+"\n")
	fmt.Fprint(journal{&out}, "secgossip: web.conf is ignored\n")
	var got []string
	for line := range strings.Lines(out.String()) {
		got = append(got, line[:3])
	}
	if want := "<7> <6> <4> <3> <6> <6> <3> <3> <4> <4>"; strings.Join(got, " ") != want {
		t.Errorf("got %s, want %s for\n%s", got, want, &out)
	}
}
