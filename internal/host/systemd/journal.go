package systemd

import (
	"bytes"
	"io"

	"github.com/secgossip/secgossip/internal/problem"
)

// The syslog(3) priorities that an agent uses.
const (
	priorityError   = '3'
	priorityWarning = '4'
	priorityInfo    = '6'
	priorityDebug   = '7'
)

// journal is a writer that prefixes each line with its priority, as described in sd-daemon(3).
type journal struct{ output io.Writer }

// Write writes b, which must consist of whole lines.
func (j journal) Write(b []byte) (int, error) {
	var out []byte
	priority := byte(priorityInfo)
	for line := range bytes.Lines(b) {
		// A continuation line, such as the rest of an error, inherits the priority of the previous line.
		if found := priorityOf(line); found != 0 {
			priority = found
		}
		out = append(out, '<', priority, '>')
		out = append(out, line...)
	}
	if _, err := j.output.Write(out); err != nil {
		return 0, err
	}
	return len(b), nil
}

// priorityOf returns the priority of a log/slog line in text or JSON format, a banner line or a command's
// error or warning. It returns 0 for other lines.
func priorityOf(line []byte) byte {
	if bytes.HasPrefix(line, []byte(problem.ErrorLabel)) {
		return priorityError
	}
	if bytes.HasPrefix(line, []byte(problem.WarningLabel)) {
		return priorityWarning
	}
	if bytes.HasPrefix(line, []byte("==>")) {
		return priorityInfo
	}
	var level []byte
	switch {
	case bytes.HasPrefix(line, []byte("time=")):
		_, rest, _ := bytes.Cut(line, []byte(" level="))
		level, _, _ = bytes.Cut(rest, []byte(" "))
	case bytes.HasPrefix(line, []byte(`{"time":`)):
		_, rest, _ := bytes.Cut(line, []byte(`,"level":"`))
		level, _, _ = bytes.Cut(rest, []byte(`"`))
	default:
		return 0
	}
	switch string(level) {
	case "ERROR":
		return priorityError
	case "WARN":
		return priorityWarning
	case "DEBUG":
		return priorityDebug
	}
	return priorityInfo
}
