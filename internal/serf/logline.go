package serf

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/rpc"
)

// ConvertLogLine converts a line of the agent's log to Serf's format. Member changes, events and queries get Serf's
// exact wording, because scripts search for it. A line that is not a log record is returned unchanged.
func ConvertLogLine(line string) string {
	var at time.Time
	var level, message string
	fields := make(map[string]string)
	var rest []string
	for left := line; left != ""; {
		key, value, written, after, ok := cutField(left)
		if !ok {
			return line
		}
		left = after
		switch key {
		case "time":
			at, _ = time.Parse(time.RFC3339, value)
		case "level":
			level = value
		case "msg":
			message = value
		default:
			fields[key] = value
			rest = append(rest, key+"="+written)
		}
	}
	if at.IsZero() || level == "" {
		return line
	}
	if level == "ERROR" {
		level = "ERR"
	}
	return fmt.Sprintf("%s [%s] %s", at.Local().Format("2006/01/02 15:04:05"), level, serfMessage(message, fields, rest))
}

// cutField splits the first KEY=VALUE pair off a line. written is the value as it appears in the line,
// including quotes.
func cutField(line string) (key, value, written, after string, ok bool) {
	key, line, ok = strings.Cut(line, "=")
	if !ok || strings.ContainsAny(key, " \"") {
		return "", "", "", "", false
	}
	written, after, _ = strings.Cut(line, " ")
	value = written
	if strings.HasPrefix(line, `"`) {
		quoted, err := strconv.QuotedPrefix(line)
		if err != nil {
			return "", "", "", "", false
		}
		written, after = quoted, strings.TrimPrefix(line[len(quoted):], " ")
		value, _ = strconv.Unquote(quoted)
	}
	return key, value, written, after, true
}

func serfMessage(message string, fields map[string]string, rest []string) string {
	switch message {
	case rpc.LogMemberEvent:
		change, known := strings.CutPrefix(fields["event"], "member-")
		if !known || change == "" {
			break
		}
		text := fmt.Sprintf("serf: EventMember%s%s: %s", strings.ToUpper(change[:1]), change[1:], fields["node"])
		if host, _, err := net.SplitHostPort(fields["address"]); err == nil && change != "update" && change != "reap" {
			text += " " + host
		}
		return text
	case rpc.LogUserEvent:
		return "agent: Received event: user-event: " + fields["event"]
	case rpc.LogQuery:
		return "agent: Received event: query: " + fields["query"]
	}
	return strings.Join(append([]string{"agent: " + message}, rest...), " ")
}

// CopyLog copies the agent's log until it ends, and converts each line to Serf's format.
func CopyLog(to io.Writer, from io.Reader) {
	lines := bufio.NewReader(from)
	for {
		line, err := lines.ReadString('\n')
		if line == rpc.LogBanner {
			line = "==> Serf agent running!\n"
		} else if plain := strings.TrimSuffix(line, "\n"); ConvertLogLine(plain) != plain {
			line = "    " + ConvertLogLine(plain) + "\n"
		}
		_, _ = io.WriteString(to, line) // keep reading after a write error, so that the agent does not block
		if err != nil {
			return
		}
	}
}
