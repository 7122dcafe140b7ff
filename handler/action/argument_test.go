package action

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"path"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/secgossip/secgossip/internal/reply"
)

// argumentCases maps each payload to its argument, or to "" for a refusal.
var argumentCases = map[ArgumentRule]map[string]string{
	{}: {"x": "", "\n": ""},
	{Type: Choice, Choices: "nginx app"}: {
		"app": "app", "app\n": "app", "app\r\n": "app",
		"": "", "\n": "", "app\n\n": "", " app": "", "App": "", "ap": "", "nginx app": "", "app\nnginx": "",
	},
	{Type: Address}: {
		"10.0.0.1\n": "10.0.0.1", "2001:DB8:0::1": "2001:db8::1", "::ffff:192.0.2.1": "192.0.2.1",
		"": "", "0.0.0.0": "", "::ffff:0.0.0.0": "", "::": "", "127.0.0.1": "", "0.0.0.0/0": "", "192.0.2.0/24": "",
		"192.0.2.01": "", "2001:db8::1%any text": "", "example.org": "",
	},
	{Type: Number}: {
		"0": "0", "42\n": "42", strings.Repeat("9", 18): strings.Repeat("9", 18),
		"": "", "010": "", "00": "", "-1": "", "+1": "", "1e3": "", "0x1": "", "1 2": "", "1\n2": "", "٣": "",
		strings.Repeat("9", 19): "",
	},
	{Type: Path}: {
		"/": "/", "/a/.b-c_d+e@f~/\n": "/a/.b-c_d+e@f~/", "/a%20b": "/a%20b", "/%C3%a9": "/%C3%a9",
		strings.Repeat("/a", 127) + "b": strings.Repeat("/a", 127) + "b",
		"":                              "", "a": "", "/a/../b": "", "/a..b": "", "//a": "", "/./a": "", "/a/.": "", "/a b": "", "/a:b": "", "/a,b": "",
		"/a=b": "", "/a?b": "", "/*": "", "/$a": "", "/é": "", "/%2e%2e": "", "/%2F": "", "/%0d%0a": "", "/%25": "",
		"/%": "", "/%C3": "", "/%C0%AE": "", "/%ED%A0%80": "", "/a\n/b": "", strings.Repeat("/a", 128): "",
	},
	{Type: Version}: {
		"v1.2-rc_1+b\n": "v1.2-rc_1+b", strings.Repeat("a", 128): strings.Repeat("a", 128),
		"": "", "-f": "", "+f": "", ".git": "", "a..b": "", "a/b": "", "a:b": "", "a=b": "", "a[0]": "", "a b": "", "a\nb": "",
		"a\n\n": "", "a\x00": "", "é": "", strings.Repeat("a", 129): "",
	},
}

// Threat L14.
func TestOnlyAValidPayloadBecomesAnArgument(t *testing.T) {
	for rule, cases := range argumentCases {
		for payload, want := range cases {
			got, err := rule.ParsePayload([]byte(payload))
			if got != want || errors.Is(err, ErrPayload) != (want == "") {
				t.Errorf("%v, %q: got %q and %v, want %q", rule, payload, got, err, want)
			}
		}
	}
}

func checkRefusal(t *testing.T, rule ArgumentRule, payload, cause string) {
	t.Helper()
	_, err := rule.ParsePayload([]byte(payload))
	if !errors.Is(err, ErrPayload) || !strings.Contains(err.Error(), cause) || len(err.Error()) > reply.MaxReason {
		t.Errorf("%v, %q: got %v, want %q within the limit of a reply", rule, payload, err, cause)
	}
}

func TestRefusalNamesAnInvisibleCause(t *testing.T) {
	const valid = "192.0.2.1"
	for _, rule := range []ArgumentRule{
		{Type: Choice, Choices: valid}, {Type: Address}, {Type: Version}, {Type: Number}, {Type: Path},
	} {
		for cause, payloads := range map[string][]string{
			"argument is missing: expected": {"", "\r\n"},
			"a byte order mark":             {"\ufeff" + valid + "\r\n"},
			"a UTF-16 byte order mark":      {"\xff\xfe1\x00\r\x00\n\x00", "\xfe\xff\x001\x00\n"},
			"if it is UTF-16":               {"1\x009\x00"},
			"white space or a blank line":   {" " + valid, valid + " \r\n", valid + "\n\n", valid + "\u00a0"},
		} {
			for _, payload := range payloads {
				checkRefusal(t, rule, payload, cause)
			}
		}
	}
}

func TestRefusalOfAVersionHasAnExampleAndTheBrokenRule(t *testing.T) {
	rule := ArgumentRule{Type: Version}
	checkRefusal(t, rule, "a/b", "such as v1.4.2 (up to 128 ASCII letters")
	checkRefusal(t, rule, "-f", "such as v1.4.2, which starts with a letter or digit")
	checkRefusal(t, rule, "a..b", `has no ".."`)
}

func FuzzArgumentHasOnlyTheCharactersOfItsType(f *testing.F) {
	for _, cases := range argumentCases {
		for payload := range cases {
			f.Add([]byte(payload))
		}
	}
	shapes := map[ArgumentType]string{
		"": `^$`, Choice: `^(nginx|app)$`, Address: `^[0-9a-f.:]+$`, Version: `^\w[\w.+-]*$`,
		Number: `^\d+$`, Path: `^/[\w/.+@~%-]*$`,
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		for rule := range argumentCases {
			got, err := rule.ParsePayload(payload)
			if err == nil && !regexp.MustCompile(shapes[rule.Type]).MatchString(got) {
				t.Errorf("got %q, want %s", got, shapes[rule.Type])
			}
		}
	})
}

// joinRandom returns up to ten random parts as one text.
func joinRandom(random *rand.Rand, parts []string) (text string) {
	for range 1 + random.IntN(10) {
		text += parts[random.IntN(len(parts))]
	}
	return text
}

// checkPathStaysInside reports whether text is a valid path. A valid path must stay below a prefix, even if it is
// decoded.
func checkPathStaysInside(t *testing.T, text string) bool {
	argument, err := ArgumentRule{Type: Path}.ParsePayload([]byte(text))
	if err != nil {
		return false
	}
	decoded, err := url.PathUnescape("/srv" + argument)
	isClean := path.Clean(decoded) == strings.TrimSuffix(decoded, "/")
	if err != nil || !isClean || !utf8.ValidString(decoded) || strings.ContainsAny(decoded, "\x00\r\n%?#\\") {
		t.Errorf("%q is accepted and means %q (%v), expected a plain path below /srv", text, decoded, err)
	}
	return true
}

// checkNumberIsExact is like checkPathStaysInside. A valid number must mean the same in any base that a shell guesses.
func checkNumberIsExact(t *testing.T, text string) bool {
	argument, err := ArgumentRule{Type: Number}.ParsePayload([]byte(text))
	if err != nil {
		return false
	}
	if number, err := strconv.ParseInt(argument, 0, 64); err != nil || number < 0 || fmt.Sprint(number) != argument {
		t.Errorf("%q is accepted and means %d (%v), expected the same number", text, number, err)
	}
	return true
}

func TestAcceptedPathsAndNumbersAreHarmless(t *testing.T) {
	random := rand.New(rand.NewPCG(179, 6))
	var paths, numbers int
	for range 20_000 {
		if checkPathStaysInside(t, "/"+joinRandom(random, strings.Fields("/ . a b %2e %2f %20 %c3 %a9 %0a % ?"))) {
			paths++
		}
		if checkNumberIsExact(t, joinRandom(random, strings.Fields("0 1 8 999999 x - _"))) {
			numbers++
		}
	}
	if paths == 0 || numbers == 0 {
		t.Errorf("%d paths and %d numbers were accepted, expected some of each", paths, numbers)
	}
}

func FuzzPathStaysInside(f *testing.F) {
	for payload := range argumentCases[ArgumentRule{Type: Path}] {
		f.Add(payload)
	}
	f.Fuzz(func(t *testing.T, text string) { checkPathStaysInside(t, text) })
}

func FuzzNumberIsExact(f *testing.F) {
	for payload := range argumentCases[ArgumentRule{Type: Number}] {
		f.Add(payload)
	}
	f.Fuzz(func(t *testing.T, text string) { checkNumberIsExact(t, text) })
}

// Threat L14.
func TestRootTakesNoPathAndNoVersion(t *testing.T) {
	for kind, isRefused := range map[ArgumentType]bool{Path: true, Version: true, Number: false, Address: false} {
		a := Action{Rule: ArgumentRule{Type: kind}}
		if root, other := a.CheckAccount(Account{}), a.CheckAccount(Account{UID: 1}); (root != nil) != isRefused || other != nil {
			t.Errorf("%s: got %v for root and %v for another user, expected a refusal of root: %t", kind, root, other, isRefused)
		}
	}
}

func TestRefusalOfAPathOrANumberFitsIntoAReply(t *testing.T) {
	checkRefusal(t, ArgumentRule{Type: Path}, "a", "such as /a/b%20c.png")
	checkRefusal(t, ArgumentRule{Type: Number}, "a", "such as 42")
}
