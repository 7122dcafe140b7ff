package agentlist

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func TestOnlyAPrivateFallbackOfAPublicAgentGetsANote(t *testing.T) {
	for list, needsNote := range map[string]bool{
		"203.0.113.7:7373,web-2@10.0.0.3:7373":     true,
		"[2001:db8::7]:7373,web-2@100.64.0.3:7373": true,
		"203.0.113.7:7373,web-2@203.0.113.8:7373":  false,
		"10.0.0.2:7373,web-2@10.0.0.3:7373":        false,
		"203.0.113.7:7373":                         false,
	} {
		agents, err := homedir.ParseAgents(list)
		if err != nil {
			t.Fatal(err)
		}
		var stderr strings.Builder
		warnOfPrivateFallbacks(t.Context(), &cli.Env{Stderr: &stderr}, agents)
		if strings.Contains(stderr.String(), "agents add web-2@PUBLIC-ADDRESS:7373") != needsNote {
			t.Errorf("%s: got %q, want a note: %t", list, stderr.String(), needsNote)
		}
	}
}
