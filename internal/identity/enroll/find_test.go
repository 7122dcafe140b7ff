package enroll

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

// Mail and chat programs change a line on its way from one terminal to another.
func TestInvitationIsFoundInAnyText(t *testing.T) {
	want := sampleInvitation("203.0.113.7:7946", "[2001:db8::7]:7946")
	line := want.Text()
	half := len(line) / 2
	var wide strings.Builder
	for _, c := range utf16.Encode([]rune("\uFEFF" + line + "\r\n")) {
		wide.Write([]byte{byte(c), byte(c >> 8)})
	}
	for name, text := range map[string]string{
		"alone": line, "UTF-16": wide.String(), "byte-order mark": "\uFEFF" + line, "quotes": `"` + line + `"`, "other quotes": "“" + line + "”", "backquotes": "`" + line + "`",
		"angle brackets": "<" + line + ">", "full stop": "Enter " + line + ". Then start the agent.", "broken": line[:half] + "\n" + line[half:], "broken and quoted": "> " + line[:half] + "\r\n> " + line[half:],
		"broken in the prefix": line[:2] + "\n" + line[2:], "twice": line + "\n" + line, "empty lines": "\n\n" + line, "in a mail": "Subject: sgi_ and you\n\nHello,\n" + line + "\nBye\n", "soft break": line[:half] + "=\n" + line[half:],
		"with its name": "web-2 " + line, "no-break spaces": "\u00a0" + line + "\u00a0", "behind a part": line[:half] + "_\n" + line,
	} {
		if got, err := Find([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
	for text, want := range map[string]error{
		"": ErrNone, "hello": ErrNone, line[4:]: ErrNone, line[:half]: ErrIncompleteInvitation, strings.Replace(line, line[20:22], "00", 1): ErrIncompleteInvitation, "sgi_": ErrIncompleteInvitation,
		line + " " + sampleInvitation("203.0.113.8:7946").Text(): ErrInvitation,
	} {
		if _, err := Find([]byte(text)); !errors.Is(err, want) || strings.Contains(err.Error(), line[10:20]) {
			t.Errorf("%q: got %v, want %v", text, err, want)
		}
	}
}

// With any surrounding text, Find returns the original invitation or an error.
func FuzzInvitationAmongAnyText(f *testing.F) {
	for _, seed := range []string{"", "> ", "sgi_", "sgi_sgi_0", "\xff\xfe", "0"} {
		f.Add(seed, seed)
	}
	want := sampleInvitation("203.0.113.7:7946")
	f.Fuzz(func(t *testing.T, before, behind string) {
		if got, err := Find([]byte(before + " " + want.Text() + " " + behind)); err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%q, %q: got %+v", before, behind, got)
		}
	})
}
