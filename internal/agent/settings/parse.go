package settings

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/secgossip"
)

// acceptAnyText is the parser for settings that accept any text.
func acceptAnyText(text string) (string, error) { return text, nil }

// validatingParser returns a parser that checks a text and does not change it.
func validatingParser(check func(string) error) func(string) (string, error) {
	return func(text string) (string, error) { return text, check(text) }
}

// parseProfile parses the name of a timing profile in any case.
func parseProfile(text string) (secgossip.Profile, error) {
	profile, err := secgossip.ParseProfile(scalar.NormalizeName(text))
	return profile, problem.InSetting("profile", err)
}

// choiceParser returns a parser that accepts one of two words.
func choiceParser[T ~string](first, second T) func(string) (T, error) {
	return func(text string) (T, error) {
		word, err := scalar.ParseChoice(text, string(first), string(second))
		return T(word), err
	}
}

// parsePath rejects a path that begins with ~, which only a shell expands. It also rejects an empty path, which would
// mean the agent's working directory.
func parsePath(path string) (string, error) {
	if scalar.Trim(path) == "" {
		return "", fmt.Errorf("%q: the path is empty; specify a file or folder, or remove the entry", path)
	}
	if strings.HasPrefix(path, "~") {
		return "", fmt.Errorf("%q: ~ is not expanded here; use an absolute path", path)
	}
	return path, nil
}

// parseStateDir rejects a relative path, because commands run in other working directories than the agent.
func parseStateDir(path string) (string, error) {
	if !filepath.IsAbs(path) {
		return path, fmt.Errorf("%q: must be an absolute path, because other commands use it too", path)
	}
	return path, nil
}

// ParseLevel parses a log level, ignoring case. It also accepts "warning" and Serf's names "trace" and "err".
func ParseLevel(s string) (slog.Level, error) {
	levels := map[string]slog.Level{
		"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError,
		"trace": slog.LevelDebug, "err": slog.LevelError, "warning": slog.LevelWarn,
	}
	level, ok := levels[scalar.NormalizeName(s)]
	if !ok {
		return 0, fmt.Errorf("%q: use debug, info, warn or error", s)
	}
	return level, nil
}

// parseRotateEvery parses the interval between gossip key rotations. Rotation cannot be disabled.
func parseRotateEvery(s string) (time.Duration, error) {
	if _, err := scalar.ParseDuration(s); err != nil {
		return 0, fmt.Errorf("%w; rotation cannot be switched off", err)
	}
	return durationRangeParser(secgossip.MinRotateEvery, maxRotateEvery)(s)
}

// maxRotateEvery limits the rotation interval. A stolen gossip key decrypts all recorded traffic of its
// epoch, so very long epochs would give little protection.
const maxRotateEvery = 7 * 24 * time.Hour

// parseTimeout parses a handler timeout between 1 s and 1 h. A smaller value is probably a wrong unit, and a
// larger one would block the handler's queue for too long.
func parseTimeout(s string) (time.Duration, error) {
	return durationRangeParser(time.Second, time.Hour)(s)
}

// durationRangeParser returns a parser for a duration between least and most.
func durationRangeParser(least, most time.Duration) func(string) (time.Duration, error) {
	return func(s string) (time.Duration, error) {
		d, err := scalar.ParseDuration(s)
		if err == nil && (d < least || d > most) {
			return 0, fmt.Errorf("%q: must be between %s and %s",
				s, scalar.FormatDuration(least), scalar.FormatDuration(most))
		}
		return d, err
	}
}

// parseCount parses a positive integer.
func parseCount(s string) (int, error) {
	n, err := scalar.ParseNumber(s)
	if err == nil && n == 0 {
		err = fmt.Errorf("%q: must be at least 1", s)
	}
	return n, err
}

// splitJoinTargets splits a text with several join targets. An exec: target extends to the end of the text,
// because its arguments may contain commas and spaces.
func splitJoinTargets(text string) []string {
	if i := strings.Index(text, "exec:"); i >= 0 {
		return append(scalar.SplitWords(text[:i]), scalar.Trim(text[i:]))
	}
	return scalar.SplitWords(text)
}
