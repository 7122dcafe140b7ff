package sanitize

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestSecretsAreHiddenAndOtherWordsStay(t *testing.T) {
	body := strings.Repeat("planted", 8)
	for _, prefix := range []string{"sgi_", "sgt_", "AGE-SECRET-KEY-", "-----BEGIN OPENSSH PRIVATE KEY-----\n"} {
		for _, format := range []string{"sgi_octane: %s", "sgi_octane: %.48q"} {
			got := HideSecrets(fmt.Sprintf(format, prefix+body))
			if strings.Contains(got, "planted") || !strings.Contains(got, "sgi_octane") {
				t.Errorf("got %q, want only the ordinary word", got)
			}
		}
	}
}

// Threat C13.
func TestJSONHasNoControlOrDirectionCharacters(t *testing.T) {
	const want = `"é\u007f\u009b\u202e\u2066\u061c"`
	if got := EscapeJSON([]byte("\"é\x7f\u009b\u202e\u2066\u061c\"")); string(got) != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

func TestJSONHasNoCommandOfACISystem(t *testing.T) {
	const want = `"#\u0023vso[a] ##\u0023[b] #\u0023teamcity[c] ## d"`
	if got := EscapeJSON([]byte(`"##vso[a] ###[b] ##teamcity[c] ## d"`)); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzEscapedJSONKeepsItsValue(f *testing.F) {
	f.Add(`\##vso[##[`)
	f.Add("\\\u202e\"\x7f\n😀")
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.ToValidUTF8(text, "")
		encoded, _ := json.Marshal(text)
		var got string
		if err := json.Unmarshal(EscapeJSON(encoded), &got); err != nil || got != text {
			t.Errorf("got %q and %v, want %q", got, err, text)
		}
	})
}
