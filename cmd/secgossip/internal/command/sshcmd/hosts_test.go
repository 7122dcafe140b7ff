package sshcmd

import (
	"errors"
	"slices"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
)

func TestListOfHostsKeepsItsOrderWithoutRepetitions(t *testing.T) {
	want := []string{"root@b", "ssh://a:2222"}
	for _, list := range []string{
		"root@b,ssh://a:2222", " root@b , ssh://a:2222 ", "root@b,ssh://a:2222,root@b", "\ufeffroot@b\r\nssh://a:2222\r\n",
	} {
		if got, err := parseHosts(list); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %q (%v), want %q", list, got, err, want)
		}
	}
}

func TestListOfHostsWithAnEmptyOrWrongEntryIsRefused(t *testing.T) {
	for _, list := range []string{"", " ", "a,", ",a", "a, ,b", "a,-v"} {
		if got, err := parseHosts(list); !errors.Is(err, session.ErrUsage) {
			t.Errorf("%q: got %q (%v), want a usage error", list, got, err)
		}
	}
}
