package watchcmd

import (
	"errors"
	"strings"
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
)

// With a mistyped status, a script would read the empty list as "no member has failed".
func TestStatusThatNoMemberCanHaveIsRefused(t *testing.T) {
	for expression, ok := range map[string]bool{
		"": true, "alive": true, "failed|left": true, "(alive|suspect)": true, "a.*": true, "le(ft|aving)": true,
		"aliv": false, "Alive": false, "alive|faild": false, "alive,failed": false,
	} {
		if err := checkStatuses(expression); (err == nil) != ok || err != nil && !errors.Is(err, session.ErrUsage) {
			t.Errorf("%q: got %v, want it accepted: %t", expression, err, ok)
		}
	}
}

func TestFilterThatMatchesNoMemberIsReported(t *testing.T) {
	members := []*secgossipv1.Member{{Name: "web-1", Tags: map[string]string{"role": "web"}}, {Name: "db-1", Tags: map[string]string{"role": "db"}}}
	for name, test := range map[string]struct {
		filter memberFilter
		want   string
	}{
		"another name":  {memberFilter{name: "web-2"}, `no host name matches "web-2"`},
		"another tag":   {memberFilter{tags: []string{"rol=web"}}, "did you mean role?"},
		"another value": {memberFilter{tags: []string{"role=mail"}}, `no host has a matching value for the tag "role"`},
		"each fits one": {memberFilter{name: "web-.*", tags: []string{"role = db"}}, ""},
	} {
		var said strings.Builder
		if err := test.filter.compileFilter(); err != nil {
			t.Fatal(err)
		}
		warnOfFilter(&cli.Env{Stderr: &said}, &test.filter, members)
		if !strings.Contains(said.String(), test.want) || test.want == "" && said.Len() > 0 {
			t.Errorf("%s: got %q, want %q", name, said.String(), test.want)
		}
	}
}
