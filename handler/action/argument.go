package action

import (
	"encoding/hex"
	"fmt"
	"net/netip"
	"strings"
	"unicode/utf8"

	"github.com/secgossip/secgossip/internal/parse/pattern"
	"github.com/secgossip/secgossip/internal/problem"
)

// ArgumentRule defines the payloads that an action accepts as $1. The zero value accepts only an empty payload.
type ArgumentRule struct {
	Type    ArgumentType
	Choices string // separated by spaces, so that an Action stays comparable
}

// ArgumentType is a class of arguments.
type ArgumentType string

// The types of arguments. A version replaces earlier versions, and each other argument is a separate job.
const (
	Choice  ArgumentType = "choice"
	Address ArgumentType = "address"
	Version ArgumentType = "version"
	Number  ArgumentType = "number"
	Path    ArgumentType = "path"
)

// IsForBursts reports whether events with such arguments come in large numbers, and restart no service.
func (t ArgumentType) IsForBursts() bool { return t == Address || t == Path }

// maxVersion limits a version, in bytes. It fits the tag of a container image.
const maxVersion = 128

// versionPattern matches no option, no path with a folder, no remote location and no shell syntax.
var versionPattern = pattern.New(`^[A-Za-z0-9][A-Za-z0-9._+-]*$`)

// numberPattern matches the numbers that bash reads as written. It reads 010 as 8, and 19 digits may overflow.
var numberPattern = pattern.New(`^(?:0|[1-9][0-9]{0,17})$`)

// maxPath limits a path, in bytes.
const maxPath = 255

// pathPattern matches no shell syntax, and no character that separates options, as in `docker -v`. An escape can only
// stand for a space or for a byte beyond ASCII, because a server may decode it.
var pathPattern = pattern.New(`^/(?:[A-Za-z0-9/._+@~-]|%20|%[89A-Fa-f][0-9A-Fa-f])*$`)

var escapePattern = pattern.New(`%..`)

// isValidPath reports whether text is a path that cannot leave the folder or the URL to which a command appends it.
func isValidPath(text string) bool {
	if len(text) > maxPath || !pathPattern().MatchString(text) {
		return false
	}
	decoded := escapePattern().ReplaceAllFunc([]byte(text), func(escape []byte) []byte {
		value, _ := hex.AppendDecode(nil, escape[1:]) // pathPattern has checked the digits
		return value
	})
	hasDetour := strings.Contains(text, "..") || strings.Contains(text, "//") || strings.Contains(text+"/", "/./")
	return utf8.Valid(decoded) && !hasDetour
}

// TakesArgument reports whether the action requires a payload.
func (a Action) TakesArgument() bool { return a.Rule.Type != "" }

// CheckAccount returns an error if the action must not run as the account.
//
// Threat L14: a version or a path is the client's own text, such as poweroff.target or /etc/shadow.
func (a Action) CheckAccount(account Account) error {
	if account.UID == 0 && (a.Rule.Type == Version || a.Rule.Type == Path) {
		return problem.WithFix(fmt.Errorf("an action that runs as root cannot take a %s", a.Rule.Type),
			"set `user` to the owner of the application, or list the choices in `argument`; see "+problem.ArgumentGuide)
	}
	return nil
}

// ParsePayload returns the argument for a payload. Its error wraps ErrPayload, and never contains the payload.
//
// Threat L14: no other data of an event reaches an action.
func (r ArgumentRule) ParsePayload(payload []byte) (string, error) {
	text, hasLineEnd := strings.CutSuffix(string(payload), "\n")
	if hasLineEnd {
		text = strings.TrimSuffix(text, "\r")
	}
	switch r.Type {
	case Choice:
		for choice := range strings.FieldsSeq(r.Choices) {
			if choice == text {
				return choice, nil
			}
		}
		return "", newRefusal(text, "one of: "+r.Choices)
	case Address:
		// The zone of an IPv6 address may be any text. Some firewalls read 0.0.0.0 as all addresses.
		if ip, err := netip.ParseAddr(text); err == nil && ip.Zone() == "" && ip.IsGlobalUnicast() {
			return ip.Unmap().String(), nil
		}
		return "", newRefusal(text, "a single public or private IP address")
	case Version:
		if len(text) <= maxVersion && versionPattern().MatchString(text) && !strings.Contains(text, "..") {
			return text, nil
		}
		return "", newRefusal(text, describeVersionRule(text))
	case Number:
		if numberPattern().MatchString(text) {
			return text, nil
		}
		return "", newRefusal(text, "a number such as 42 (up to 18 digits, without a sign or a leading zero)")
	case Path:
		if isValidPath(text) {
			return text, nil
		}
		return "", newRefusal(text, `a path such as /a/b%20c.png (up to 255 of A-Z a-z 0-9 /._-+@~, no "..", "//")`)
	}
	if len(payload) > 0 {
		return "", fmt.Errorf("%w: an action takes no payload unless it has the `argument` setting", ErrPayload)
	}
	return "", nil
}

// describeVersionRule returns an example, and the part of the rule that text breaks. The whole rule would not fit into
// the reply to a query.
func describeVersionRule(text string) string {
	const example = "a version such as v1.4.2"
	if strings.IndexAny(text, "._+-") == 0 || strings.Contains(text, "..") {
		return example + `, which starts with a letter or digit and has no ".."`
	}
	return fmt.Sprintf("%s (up to %d ASCII letters, digits and ._+-)", example, maxVersion)
}

// newRefusal returns the error for a text that is not the expected argument. It names an invisible cause in place of
// the rule, because such a text seems to follow the rule.
func newRefusal(text, expected string) error {
	switch {
	case text == "":
		return fmt.Errorf("the action's argument is missing: expected %s%.0w", expected, ErrPayload)
	case strings.HasPrefix(text, "\xff\xfe"), strings.HasPrefix(text, "\xfe\xff"):
		return fmt.Errorf("%w: it starts with a UTF-16 byte order mark; send it as UTF-8 without a mark", ErrPayload)
	case strings.HasPrefix(text, "\ufeff"):
		return fmt.Errorf("%w: it starts with a byte order mark; send it as UTF-8 without a mark", ErrPayload)
	case strings.Contains(text, "\x00"):
		return fmt.Errorf("%w: it contains NUL bytes; if it is UTF-16, send it as UTF-8", ErrPayload)
	case strings.TrimSpace(text) != text:
		return fmt.Errorf("%w: it starts or ends with white space or a blank line", ErrPayload)
	}
	return fmt.Errorf("%w: expected %s", ErrPayload, expected)
}
