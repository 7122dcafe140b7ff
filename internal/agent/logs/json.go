package logs

import (
	"bytes"
	"encoding/json"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/parse/sanitize"
	"github.com/secgossip/secgossip/internal/problem"
)

// Values of the log-format setting.
const (
	Text = "text" // key=value
	JSON = "json" // one object per line; all values are strings
)

// NewFormatWriter returns a writer that converts the agent's text log to the given format and writes it to w.
func NewFormatWriter(format string, w io.Writer) io.Writer {
	if format == JSON {
		return jsonWriter{w}
	}
	return w
}

// jsonWriter converts each line of a text log to a JSON object. A line without attributes, such as a banner
// line or a fatal error, becomes the msg field.
type jsonWriter struct{ output io.Writer }

// Write converts and writes b, which must consist of whole lines.
func (o jsonWriter) Write(b []byte) (int, error) {
	var out []byte
	for line := range bytes.Lines(b) {
		if text := strings.TrimSpace(string(line)); text != "" {
			out = append(appendObject(out, attributePairs(text)), '\n')
		}
	}
	if _, err := o.output.Write(sanitize.EscapeJSON(out)); err != nil {
		return 0, err
	}
	return len(b), nil
}

func appendObject(out []byte, pairs []string) []byte {
	for i, text := range pairs {
		before := byte(',')
		switch {
		case i == 0:
			before = '{'
		case i%2 == 1:
			before = ':'
		}
		quoted, _ := json.Marshal(text) // marshaling a string cannot fail
		out = append(append(out, before), quoted...)
	}
	return append(out, '}')
}

// attributePairs returns the alternating keys and values of a log line.
func attributePairs(line string) (all []string) {
	if strings.HasPrefix(line, "time=") {
		for rest := line; rest != ""; {
			var key, value string
			key, rest = cutToken(rest, '=')
			value, rest = cutToken(rest, ' ')
			all = append(all, key, value)
		}
		return all
	}
	level, line := "INFO", strings.TrimPrefix(line, "==> ")
	if message, ok := strings.CutPrefix(line, problem.ErrorLabel); ok {
		level, line = "ERROR", message
	} else if message, ok := strings.CutPrefix(line, problem.WarningLabel); ok {
		level, line = "WARN", message
	}
	return []string{"time", time.Now().Format(time.RFC3339Nano), "level", level, "msg", line}
}

// cutToken splits a key or value of slog's text format from the start of line, and removes the delimiter end.
// It unquotes a quoted token.
func cutToken(line string, end byte) (text, rest string) {
	if quoted, err := strconv.QuotedPrefix(line); err == nil {
		text, _ = strconv.Unquote(quoted) // QuotedPrefix has validated it
		return text, strings.TrimPrefix(line[len(quoted):], string(end))
	}
	text, rest, _ = strings.Cut(line, string(end))
	return text, rest
}
