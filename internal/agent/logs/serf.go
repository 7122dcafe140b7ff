package logs

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
)

// These log messages get Serf's exact wording in the format Serf, because scripts search for that wording.
const (
	MemberEvent = "member event"
	UserEvent   = "user event"
	Query       = "query"
)

// formatSerf returns a record as a line of Serf's log, without a newline.
func formatSerf(r slog.Record) string {
	level := r.Level.String()
	if r.Level >= slog.LevelError {
		level = "ERR"
	}
	return fmt.Sprintf("%s [%s] %s", r.Time.Local().Format("2006/01/02 15:04:05"), level, translateMessage(r))
}

func translateMessage(r slog.Record) string {
	switch r.Message {
	case MemberEvent:
		change, isKnown := strings.CutPrefix(findValue(r, "event"), "member-")
		if !isKnown || change == "" {
			break
		}
		text := fmt.Sprintf("serf: EventMember%s%s: %s", strings.ToUpper(change[:1]), change[1:], findValue(r, "node"))
		address, err := netip.ParseAddrPort(findValue(r, "address"))
		if err != nil || change == "update" || change == "reap" {
			return text
		}
		return text + " " + address.Addr().String()
	case UserEvent:
		return "agent: Received event: user-event: " + findValue(r, "event")
	case Query:
		return "agent: Received event: query: " + findValue(r, "query")
	}
	return strings.TrimSpace("agent: " + r.Message + " " + formatAttrs(r))
}

// findValue returns the value of an attribute of r, or "".
func findValue(r slog.Record, key string) string {
	for attr := range r.Attrs {
		if attr.Key == key {
			return attr.Value.String()
		}
	}
	return ""
}

// formatAttrs returns only the attributes of r, as key=value pairs.
func formatAttrs(r slog.Record) string {
	builtIn := []string{slog.TimeKey, slog.LevelKey, slog.MessageKey}
	options := &slog.HandlerOptions{ReplaceAttr: func(_ []string, attr slog.Attr) slog.Attr {
		if slices.Contains(builtIn, attr.Key) {
			return slog.Attr{}
		}
		return attr
	}}
	var line strings.Builder
	_ = slog.NewTextHandler(&line, options).Handle(context.Background(), r) // a Builder returns no error
	return line.String()
}
