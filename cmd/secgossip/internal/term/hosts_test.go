package term

import (
	"fmt"
	"strings"
	"testing"
)

func nameHosts(count int) (names []string) {
	for i := range count {
		names = append(names, fmt.Sprint("web-", i))
	}
	return names
}

func TestSentenceNamesAtMost50Hosts(t *testing.T) {
	for _, tc := range []struct {
		got, wantEnd string
	}{
		{JoinHosts(nameHosts(50)), "web-48, web-49"},
		{JoinHosts(nameHosts(1000)), "web-49 and 950 more"},
		{JoinHostLists(nil, nameHosts(51))[1], "web-49 and 1 more"},
		{JoinHostLists(nameHosts(40), nameHosts(40))[1], "web-24 and 15 more"},
		{JoinHosts([]string{"a", "\x1b[2J"}), `"a, \x1b[2J"`},
	} {
		if !strings.HasSuffix(tc.got, tc.wantEnd) {
			t.Errorf("got %q, want the end %q", tc.got, tc.wantEnd)
		}
	}
}
