// Package scalar parses values as users type them: durations, sizes, numbers, booleans, choices and lists.
// Settings files and flags both use these functions, so a value means the same in both.
//
// Unambiguous input is accepted in any spelling. Ambiguous input, such as 256MB, is rejected with an error
// that suggests an exact spelling.
//
// The package also formats durations, dates and lists for messages.
package scalar

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/parse/pattern"
)

var durationPartPattern = pattern.New(`^\s*([0-9]+(?:\.[0-9]*)?|\.[0-9]+)\s*(\pL+)\s*`)

// timeUnits maps each accepted unit name to a multiple of a unit of package time. M is missing, because it
// means months in some programs and minutes in others.
var timeUnits = map[string]struct {
	unit  string
	count int64
}{
	"ns": {"ns", 1}, "us": {"us", 1}, "µs": {"us", 1}, "μs": {"us", 1},
	"ms": {"ms", 1}, "msec": {"ms", 1}, "millisecond": {"ms", 1}, "milliseconds": {"ms", 1},
	"s": {"s", 1}, "sec": {"s", 1}, "secs": {"s", 1}, "second": {"s", 1}, "seconds": {"s", 1},
	"m": {"m", 1}, "min": {"m", 1}, "mins": {"m", 1}, "minute": {"m", 1}, "minutes": {"m", 1},
	"h": {"h", 1}, "hr": {"h", 1}, "hrs": {"h", 1}, "hour": {"h", 1}, "hours": {"h", 1},
	"d": {"h", 24}, "day": {"h", 24}, "days": {"h", 24},
	"w": {"h", 7 * 24}, "wk": {"h", 7 * 24}, "week": {"h", 7 * 24}, "weeks": {"h", 7 * 24},
}

// ParseDuration parses a superset of the syntax of time.ParseDuration. It also accepts days, weeks, unit
// names and spaces, as in 3d, 5min and "1 hour 30 minutes".
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	wrong := fmt.Errorf("%.64q: expected a duration with a unit, such as 30s, 5m or 3d", text)
	var sum time.Duration
	rest := Trim(text)
	if rest == "" {
		return 0, wrong
	}
	for rest != "" {
		part := durationPartPattern().FindStringSubmatch(rest)
		if part == nil {
			return 0, wrong
		}
		unit, ok := timeUnits[part[2]]
		if !ok && part[2] != "M" {
			unit, ok = timeUnits[strings.ToLower(part[2])]
		}
		if !ok {
			return 0, fmt.Errorf("%.64q: %q is not a unit; use s, m, h, d or w, as in 30s, 5m or 3d", text, part[2])
		}
		term, err := time.ParseDuration(part[1] + unit.unit)
		if err != nil || term > (math.MaxInt64-sum)/time.Duration(unit.count) {
			return 0, fmt.Errorf("%.64q: the duration is too long; the limit is 292 years", text)
		}
		sum += term * time.Duration(unit.count)
		rest = rest[len(part[0]):]
	}
	return sum, nil
}

// FormatDuration formats d for users, for example "1h" and "90 days" instead of 1h0m0s and 2160h0m0s.
func FormatDuration(d time.Duration) string {
	const day = 24 * time.Hour
	if d%day == 0 && d >= 2*day {
		return fmt.Sprintf("%d days", d/day)
	}
	text := d.String()
	if d%time.Minute == 0 && d != 0 {
		text = strings.TrimSuffix(text, "0s")
	}
	if d%time.Hour == 0 && d != 0 {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

var sizePattern = pattern.New(`^([0-9]+(?:\.[0-9]+)?)\s*([a-zA-Z]+)$`)

// sizeUnits maps each unit to its power of 1024. KB, MB and GB are missing, because some programs treat them
// as powers of 1000.
var sizeUnits = map[string]int{
	"b": 0, "byte": 0, "bytes": 0,
	"k": 1, "ki": 1, "kib": 1, "m": 2, "mi": 2, "mib": 2, "g": 3, "gi": 3, "gib": 3,
}

// ParseSize parses a size with a unit and returns it in bytes. 256MiB, 256M and "256 mib" are equal.
func ParseSize(text string) (uint64, error) {
	part := sizePattern().FindStringSubmatch(Trim(text))
	if part == nil {
		return 0, fmt.Errorf("%.64q: expected a size with a unit, such as 256MiB or 1GiB", text)
	}
	power, ok := sizeUnits[strings.ToLower(part[2])]
	if !ok {
		if unit := strings.ToUpper(part[2]); slices.Contains([]string{"KB", "MB", "GB"}, unit) {
			return 0, fmt.Errorf("%.64q: %s can mean a power of 1000 or of 1024; write %s%siB",
				text, part[2], part[1], unit[:1])
		}
		return 0, fmt.Errorf("%.64q: %q is not a unit; use KiB, MiB or GiB, as in 256MiB", text, part[2])
	}
	number, err := strconv.ParseFloat(part[1], 64)
	number = math.Ldexp(number, 10*power)
	// A float64 represents all integers up to 2^53 (8 PiB) exactly.
	if err != nil || number < 1 || number > 1<<53 {
		return 0, fmt.Errorf("%.64q: must be at least one byte and less than 8388608GiB", text)
	}
	return uint64(number), nil
}

// ParseNumber parses a non-negative integer. A leading zero does not mean octal, so 010 is ten. Other bases
// need a prefix, as in 0x10.
func ParseNumber(text string) (int, error) {
	plain := strings.ReplaceAll(strings.TrimPrefix(Trim(text), "+"), "_", "")
	n, err := strconv.ParseUint(plain, 10, 31)
	if err != nil {
		n, err = strconv.ParseUint(plain, 0, 31)
	}
	if err != nil {
		// YAML and JSON may write integers as 5.0 or 1e3. Reject 1.000, in which the point may be
		// a thousands separator.
		f, notFloat := strconv.ParseFloat(plain, 64)
		if notFloat != nil || f < 0 || f > math.MaxInt32 || f != math.Trunc(f) || strings.Contains(plain, ".000") {
			return 0, fmt.Errorf("%.64q: expected a whole number, such as 10", text)
		}
		n = uint64(f)
	}
	return int(n), nil
}

var boolWords = map[string]bool{
	"yes": true, "true": true, "on": true, "y": true, "t": true, "1": true,
	"no": false, "false": false, "off": false, "n": false, "f": false, "0": false,
}

// ParseBool parses a boolean such as yes/no, true/false, on/off or 1/0, ignoring case.
func ParseBool(text string) (bool, error) {
	yes, ok := boolWords[strings.ToLower(Trim(text))]
	if !ok {
		return false, fmt.Errorf("%.64q: use yes or no", text)
	}
	return yes, nil
}

// ParseChoice returns the element of words that matches text. It ignores case and treats _ as -.
func ParseChoice(text string, words ...string) (string, error) {
	if word := NormalizeName(text); slices.Contains(words, word) {
		return word, nil
	}
	last := len(words) - 1
	return "", fmt.Errorf("%.64q: use %s or %s", text, strings.Join(words[:last], ", "), words[last])
}

// NormalizeName normalizes a name to the spelling of the settings: trimmed, lower case, and with - instead of _.
func NormalizeName(name string) string {
	return strings.ReplaceAll(strings.ToLower(Trim(name)), "_", "-")
}
