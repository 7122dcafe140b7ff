package scalar

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestTimesAreReadAsPeopleTypeThem(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"3d": 3 * day, "5min": 5 * time.Minute, "30 s": 30 * time.Second, " 30s\u00a0": 30 * time.Second, "1h 30m": 90 * time.Minute,
		"1 hour 30 minutes": 90 * time.Minute, "2 weeks": 14 * day, "1.5d": 36 * time.Hour, "24H": day, "90 Sec": 90 * time.Second,
		"0": 0, "-5s": -5 * time.Second, "1.5h": 90 * time.Minute, "300ms": 300 * time.Millisecond, "10µs": 10 * time.Microsecond,
	} {
		if got, err := ParseDuration(text); got != want || err != nil {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for text, says := range map[string]string{
		"": "expected a duration", "30": "expected a duration with a unit", "off": "expected a duration", "5M": `"M" is not a unit`, "1y": `"y" is not a unit`, "1,5h": "expected a duration",
		"1 month": `"month" is not a unit`, "5m30": "expected a duration", "200000w": "too long; the limit is 292 years", "100000w 100000w": "too long", "PT30S": "expected a duration",
		strings.Repeat("9", 400) + "d": "too long", "00:05:00": "expected a duration", "3d-1h": "expected a duration",
	} {
		if got, err := ParseDuration(text); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%.20q: got %v, %v, want an error with %q", text, got, err, says)
		}
	}
}

func TestTimesAreWrittenAsPeopleWriteThem(t *testing.T) {
	for want, d := range map[string]time.Duration{"1h": time.Hour, "10m": 10 * time.Minute, "1h30m": 90 * time.Minute, "10s": 10 * time.Second, "0s": 0, "30 days": 720 * time.Hour, "24h": 24 * time.Hour, "1m1s": 61 * time.Second} {
		if got := FormatDuration(d); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTimesKeepTheMeaningThatGoGivesThem(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.OneOf(rapid.StringMatching(`[-+]?([0-9]{0,4}\.?[0-9]{0,3}(ns|us|µs|ms|s|m|h|d|)){1,3}`), rapid.String()).Draw(t, "text")
		want, err := time.ParseDuration(text)
		if err != nil {
			return
		}
		if got, err := ParseDuration(text); got != want || err != nil {
			t.Fatalf("%q: got %v, %v, want %v", text, got, err, want)
		}
	})
}

func TestSizesAreReadAsPeopleTypeThem(t *testing.T) {
	for text, want := range map[string]uint64{
		"256MiB": 256 << 20, "256 MiB": 256 << 20, "256M": 256 << 20, "256m": 256 << 20, "256Mi": 256 << 20, "1.5GiB": 3 << 29,
		"64kib": 64 << 10, "4096B": 4096, "4096 bytes": 4096, "010MiB": 10 << 20, "\u00a01GiB ": 1 << 30,
	} {
		if got, err := ParseSize(text); got != want || err != nil {
			t.Errorf("%q: got %d, %v, want %d", text, got, err, want)
		}
	}
	for text, says := range map[string]string{
		"": "expected a size", "1": "with a unit", "256MB": "write 256MiB", "1 gb": "write 1GiB", "1TiB": "not a unit", "0MiB": "at least", "-1MiB": "expected a size",
		"1,5GiB": "expected a size", "99999999GiB": "less than", "0.1B": "at least", "MiB": "expected a size", strings.Repeat("9", 400) + "M": "less than",
	} {
		if got, err := ParseSize(text); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%.20q: got %d, %v, want an error with %q", text, got, err, says)
		}
	}
}

func TestNumbersWithLeadingZerosAreDecimal(t *testing.T) {
	for text, want := range map[string]int{
		"010": 10, "0": 0, "7": 7, "+7": 7, "0x10": 16, "0o17": 15, "0b11": 3, "1_000": 1000, "5.0": 5, "1e3": 1000, " 08 ": 8,
	} {
		if got, err := ParseNumber(text); got != want || err != nil {
			t.Errorf("%q: got %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-1", "1.000", "1,000", "1.5", "ten", "2147483648", "1e99", "inf", "nan", "0x"} {
		if got, err := ParseNumber(text); err == nil {
			t.Errorf("%q: got %d, want an error", text, got)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.IntRange(0, 1<<31-1).Draw(t, "number")
		if got, err := ParseNumber(fmt.Sprintf("%0*d", rapid.IntRange(1, 12).Draw(t, "width"), want)); got != want || err != nil {
			t.Fatalf("got %d, %v, want %d", got, err, want)
		}
	})
}

func TestYesAndNoHaveManyWords(t *testing.T) {
	for text, want := range map[string]bool{
		"yes": true, "True": true, "ON": true, "1": true, " y ": true, "no": false, "FALSE": false, "off": false, "0": false, "n": false,
	} {
		if got, err := ParseBool(text); got != want || err != nil {
			t.Errorf("%q: got %t, %v, want %t", text, got, err, want)
		}
	}
	for _, text := range []string{"", "maybe", "2", "yes no"} {
		if _, err := ParseBool(text); err == nil {
			t.Errorf("%q: got no error", text)
		}
	}
}

func TestChoicesAreFoundInAnySpelling(t *testing.T) {
	for text, want := range map[string]string{"LAN": "lan", "Member_Join": "member-join", " lan\u200b": "lan", "wan": "wan"} {
		if got, err := ParseChoice(text, "lan", "wan", "member-join"); got != want || err != nil {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
	if _, err := ParseChoice("fast", "lan", "wan", "local"); err == nil || err.Error() != `"fast": use lan, wan or local` {
		t.Errorf("got %v", err)
	}
}

func TestParseTextNormalizesQuotesAndSpaces(t *testing.T) {
	for text, want := range map[string]string{
		"web": "web", "“web”": "web", "„web“": "web", "«web»": "web", "»web«": "web", "‘web’": "web", "web\u00a0": "web", "\u200bweb ": "web",
		"cafe\u0301": "café", "New\u00a0York": "New\u00a0York", "boys’": "boys’", "’90s": "’90s", "24”": "24”", "": "", "“a” and “b”": "“a” and “b”",
		"“ web ”": "web",
	} {
		if got, err := ParseText(text); got != want || err != nil {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"“web", "„web", "‘web", "“"} {
		if got, err := ParseText(text); err == nil {
			t.Errorf("%q: got %q, want an error", text, got)
		}
	}
	for text, want := range map[string]string{" a ": " a ", "a\u00a0": "a", "a \u200b ": "a", "\u00a0 a ": "a ", "a b": "a b"} {
		if got := TrimInvisible(text); got != want {
			t.Errorf("%q in quotes: got %q, want %q", text, got, want)
		}
	}
}

func TestPairsAreReadAroundBlanks(t *testing.T) {
	for text, want := range map[string][2]string{
		"role=web": {"role", "web"}, "role = web": {"role", "web"}, "role=": {"role", ""}, "a=b=c": {"a", "b=c"}, "a:b=c": {"a:b", "c"},
		"“role=web”": {"role", "web"}, "role=“web”": {"role", "web"}, "role=web\u00a0": {"role", "web"},
	} {
		if name, value, err := ParsePair(text); name != want[0] || value != want[1] || err != nil {
			t.Errorf("%q: got %q, %q, %v, want %q", text, name, value, err, want)
		}
	}
	for text, says := range map[string]string{"": "expected NAME=VALUE", "=x": "expected NAME=VALUE", "role": "expected NAME=VALUE", "role: web": "write role=web", "role=“web": "quote"} {
		if _, _, err := ParsePair(text); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: got %v, want an error with %q", text, err, says)
		}
	}
}

func TestListsInOneTextAreSplit(t *testing.T) {
	for text, want := range map[string][]string{
		"a": {"a"}, "a, b": {"a", "b"}, "a b;c\nd": {"a", "b", "c", "d"}, "": nil, " , ": nil, "a\u00a0b": {"a", "b"},
	} {
		if got := SplitWords(text); !slices.Equal(got, want) {
			t.Errorf("words of %q: got %q, want %q", text, got, want)
		}
	}
	for text, want := range map[string][]string{
		"/srv": {"/srv"}, "/srv, /opt": {"/srv", "/opt"}, "/srv,/opt\n": {"/srv", "/opt"}, "/my files, old": {"/my files, old"}, "": nil, "a, b": {"a, b"},
	} {
		if got := SplitPaths(text); !slices.Equal(got, want) {
			t.Errorf("paths of %q: got %q, want %q", text, got, want)
		}
	}
}

func TestNearestWordIsTheOneThatWasMeant(t *testing.T) {
	known := []string{"log-level", "log-format", "retry-join", "tag", "join", "run", "on"}
	for word, want := range map[string]string{
		"loglevel": "log-level", "log-levle": "log-level", "tags": "tag", "retryjoin": "retry-join", "nonsense": "", "": "", "x": "", "rnu": "run", "bad": "",
	} {
		if got := NearestWord(word, known); got != want {
			t.Errorf("%q: got %q, want %q", word, got, want)
		}
	}
}

// No input makes a parser panic, and ParseText is idempotent.
func FuzzValuesOfAnyText(f *testing.F) {
	for _, seed := range []string{"3d", "1.5GiB", "“a”", "‘", "a = b", "/a, /b", "e\u0301", "\xff", "1e3", "««a»»"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		ParseDuration(text)
		ParseSize(text)
		ParseNumber(text)
		ParseBool(text)
		ParsePair(text)
		SplitWords(text)
		SplitPaths(text)
		NearestWord(text[:min(len(text), 64)], []string{"tag", "join"})
		if once, err := ParseText(text); err == nil && !strings.ContainsAny(once, doubleQuotes+singleQuotes) {
			if twice, err := ParseText(once); twice != once || err != nil {
				t.Errorf("%q: got %q, and of that %q, %v", text, once, twice, err)
			}
		}
	})
}
