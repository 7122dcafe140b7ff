package runner

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/snapshot"
)

func readSnapshot(t *testing.T, l *memberList) snapshot.Snapshot {
	t.Helper()
	path := filepath.Join(t.TempDir(), "members")
	if err := os.WriteFile(path, l.snapshotMembers(), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := snapshot.Read(path)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestSnapshotFollowsMemberEvents(t *testing.T) {
	l := memberList{agent: map[string]string{"name": "web1"}}
	l.setTags(map[string]string{"role": "web"})
	for _, step := range []struct {
		kind    handler.Kind
		name    string
		tags    map[string]string
		members string // expected members as name:status:role
	}{
		{handler.KindMemberJoin, "web2", map[string]string{"role": "web"}, "web2:alive:web "},
		{handler.KindMemberJoin, "db1", nil, "db1:alive: web2:alive:web "},
		{handler.KindMemberUpdate, "db1", map[string]string{"role": "db"}, "db1:alive:db web2:alive:web "},
		{handler.KindMemberFailed, "web2", map[string]string{"role": "web"}, "db1:alive:db web2:failed:web "},
		{handler.KindMemberQuarantine, "db1", nil, "db1:alive:db web2:failed:web "},
		{handler.KindMemberReap, "web2", nil, "db1:alive:db "},
		{handler.KindMemberLeave, "db1", nil, "db1:left: "},
		{link.EventRememberedMembers, "db1", nil, "db1:suspect: "},
		{handler.KindMemberEvict, "db1", nil, "db1:evicted: "},
	} {
		l.noteMemberEvent(step.kind, link.Member{Name: step.name, Addr: []byte{192, 0, 2, 7}, Port: 7946, Tags: step.tags, Status: "suspect"})
		s, got := readSnapshot(t, &l), ""
		for _, m := range s.Members {
			got += m.Name + ":" + m.Status + ":" + m.Tags["role"] + " "
			if m.Addr != "192.0.2.7" || m.Port != 7946 {
				t.Errorf("%s is at %s, port %d", m.Name, m.Addr, m.Port)
			}
		}
		if got != step.members {
			t.Errorf("after %s of %s: %q, want %q", step.kind, step.name, got, step.members)
		}
	}
	want := map[string]map[string]string{
		"agent": {"name": "web1"}, "tags": {"role": "web"}, "gossip": {"members": "1", "left": "0", "failed": "0", "evicted": "1"},
	}
	if diff := cmp.Diff(want, readSnapshot(t, &l).Info); diff != "" {
		t.Errorf("info (-want +got):\n%s", diff)
	}
}

// A compromised network process must not be able to fill the runner's memory.
func TestSnapshotIsBounded(t *testing.T) {
	var l memberList
	for i := range maxListedMembers + 10 {
		l.noteMemberEvent(handler.KindMemberJoin, link.Member{Name: strconv.Itoa(i)})
	}
	l.noteMemberEvent(handler.KindMemberFailed, link.Member{Name: "0"})
	if s := readSnapshot(t, &l); len(s.Members) != maxListedMembers || s.Info["gossip"]["failed"] != "1" {
		t.Errorf("%d members, %v, want %d, one of them failed", len(s.Members), s.Info, maxListedMembers)
	}
}

// A query may arrive while the first member event is still being coalesced.
func TestSnapshotContainsTheLocalNodeFromTheStart(t *testing.T) {
	h := newFakeNetwork(t)
	check(t, h.Send(&link.ReadyNotice{Addr: []byte{192, 0, 2, 1}, Port: 7946}))
	h.report(t)
	got := readSnapshot(t, &h.runner.members).Members
	want := []snapshot.Member{{Name: string(h.runner.publicIdentity.Name), Addr: "192.0.2.1", Port: 7946, Status: "alive"}}
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("members (-want +got):\n%s", diff)
	}
}
