package sshcmd

import (
	"regexp"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/site"
)

func TestHintForADeadKeeperListsOnlyEvictionsThatWork(t *testing.T) {
	keeper, ordinary := site.Host{Node: "web-2", Login: "keeper"}, site.Host{Node: "web-3", Login: "ordinary"}
	dead := site.Host{Node: "web-1", Login: "new"}
	eviction := regexp.MustCompile(`evict web-1 (\S+ \w+)`)
	for _, c := range []struct {
		name, otherKeeper string
		lines             []site.Host
		hasTrustList      bool
		want              string
	}{
		{"usual case", "alive", []site.Host{dead, ordinary, keeper}, false, "--reason replaced, --via keeper"},
		{"keeper without a line", "alive", []site.Host{dead, ordinary}, false, "--reason replaced, --via ordinary"},
		{"no other line", "alive", []site.Host{dead}, false, "--reason replaced, --via HOST"},
		{"after a trust list", "alive", []site.Host{dead, keeper}, true, "--via keeper"},
		{"last keeper", "failed", []site.Host{dead, ordinary, keeper}, false, ""},
		{"other keeper is suspected", "suspect", []site.Host{dead, ordinary, keeper}, false, ""},
	} {
		s := &NewSite{known: roster{
			keepers: []string{"web-1", "web-2"}, hasTrustList: c.hasTrustList,
			members: []cluster.Member{
				{Name: "web-1", Status: "failed"}, {Name: "web-2", Status: c.otherKeeper},
				{Name: "web-3", Status: "alive"},
			},
		}}
		s.choice.file.Hosts = c.lines
		err := s.CheckNotKeeper(dead, "site/hosts", "")
		if err == nil {
			t.Fatalf("%s: got no error, want a refusal", c.name)
		}
		var flags []string
		for _, match := range eviction.FindAllStringSubmatch(session.HintOf(err).String(), -1) {
			flags = append(flags, match[1])
		}
		if got := strings.Join(flags, ", "); got != c.want {
			t.Errorf("%s: got evictions with %q, want %q", c.name, got, c.want)
		}
	}
}

func TestHintForAReusedNameReplacesNoDeadKeeperWithOneCommand(t *testing.T) {
	for status, want := range map[string]string{"evicted": "invite web-1 --via HOST", "failed": "A reinstalled keeper"} {
		known := roster{keepers: []string{"web-1"}, members: []cluster.Member{{Name: "web-1", Status: status}}}
		if got := known.suggestReuse("web-1").String(); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", status, got, want)
		}
	}
}

func TestKeeperThatStillCountsAsRunningIsRefusedWithoutAnEviction(t *testing.T) {
	members := []cluster.Member{{Name: "web-1", Status: "alive"}, {Name: "web-3", Status: "failed"}}
	s := &NewSite{known: roster{keepers: []string{"web-1"}, members: members}}
	err := s.CheckNotKeeper(site.Host{Node: "web-1"}, "site/hosts", "")
	if hint := session.HintOf(err).String(); !strings.Contains(hint, "in a minute") || strings.Contains(hint, "evict") {
		t.Errorf("a running keeper: got %v (%s), want a refusal without an eviction", err, hint)
	}
	if err := s.CheckNotKeeper(site.Host{Node: "web-3"}, "site/hosts", ""); err != nil {
		t.Errorf("an ordinary host: got %v, want no error", err)
	}
}
