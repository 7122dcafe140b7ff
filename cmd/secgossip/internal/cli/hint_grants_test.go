package cli

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/rpcauth"
)

func TestHintNamesOnlyAGrantThatTheClientDoesNotHave(t *testing.T) {
	for _, test := range []struct {
		line       string
		held, want rpcauth.Grant
	}{
		{"handlers runs --node a", "event:deploy", "monitor"},
		{"handlers --all", "monitor", ""},
		{"handlers outcome 00", "event:deploy", ""},
		{"handlers outcome 00", "monitor", "event:NAME"},
		{"status", "members:read", "keys:read"},
		{"status", "admin", ""},
		{"status --help", "monitor", ""},
		{"keys status", "keys:rotate", ""},
		{"get deploy", "event:deploy", ""},
		{"get deploy", "members:read", "monitor"},
		{"evict --list", "members:read", ""},
		{"doctor", "monitor", ""},
	} {
		token := &rpcauth.Token{Grants: []rpcauth.Grant{test.held}}
		if got := missingGrantOf(token, strings.Fields(test.line)); got != test.want {
			t.Errorf("%s with %s: got %q, want %q", test.line, test.held, got, test.want)
		}
	}
}
