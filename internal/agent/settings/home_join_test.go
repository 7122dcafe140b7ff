package settings

import (
	"errors"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/agent/discover"
)

func TestJoinAddressFromAKeeperCannotHideAProgram(t *testing.T) {
	for _, prefix := range []string{"", " ", "\n", "192.0.2.1,", "web", "fe80::1%", "srv:"} {
		_, err := InitialConfig{RetryJoin: []string{prefix + "exec:/bin/true"}}.Marshal()
		if !errors.Is(err, discover.ErrProviderNotAllowed) {
			t.Errorf("prefix %q: got %v, want ErrProviderNotAllowed", prefix, err)
		}
	}
}

func TestJoinAddressFromAKeeperMustBeOneAddress(t *testing.T) {
	for _, text := range []string{
		"", "x\nmarker: 1", "a b", "a,b", "ex\u00adec:/bin/true", "EXEC:/bin/true", "web:0", "0.0.0.0", "fe80::1%a\nb",
	} {
		_, err := InitialConfig{RetryJoin: []string{"192.0.2.1", text}}.Marshal()
		if err == nil || !strings.HasPrefix(err.Error(), "join address ") {
			t.Errorf("%q: got %v, want an error about the join address", text, err)
		}
	}
	honest := []string{"192.0.2.1:7946", "exec.example.org", "[2001:db8::1]:7946", "2001:db8::1", "[fe80::1%eth0]:1", "1234"}
	if _, err := (InitialConfig{RetryJoin: honest}).Marshal(); err != nil {
		t.Error(err)
	}
}
