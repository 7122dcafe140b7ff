package evictcmd

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/command/setupcmd"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func TestHostThatWasEnrolledAgainIsListedOnce(t *testing.T) {
	at := func(hour int) time.Time { return time.Date(2026, 12, 22, hour, 0, 0, 0, time.UTC) }
	rows := enrollmentRows([]enrollmentView{
		{Kind: "node", Name: "web-2", StartTime: at(9)}, {Kind: "node", Name: "web-2", StartTime: at(11)}, {Kind: "node", Name: "web-2", StartTime: at(11)},
		{Kind: "node", Name: "web-2", StartTime: at(10)}, {Kind: "client", Name: "web-2", StartTime: at(8)},
	})
	want := "[[KIND NAME SINCE INVITED BY RIGHTS] [node web-2 2026-12-22 11:00 UTC  ] [client web-2 2026-12-22 08:00 UTC  ]]"
	if got := fmt.Sprint(rows); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTextOfAHostStaysTextInTheCommandsOfAnEviction(t *testing.T) {
	var out strings.Builder
	e := &cli.Env{Stdout: &out, Stderr: &out}
	closed := setupcmd.ViewOfInvitation(&secgossipv1.OpenInvitation{
		Name: "y;id", Hosts: 2, ClosedReason: "its inviter was evicted", Replacement: "id",
	})
	setupcmd.ShowClosedInvitations(e, &out, []setupcmd.OpenInvitationView{closed})
	c := &revokeCommand{e: e, req: &secgossipv1.RevokeRequest{Verb: "evict", Name: "wbe-1"}}
	c.showLikelyCommand(revokedView{SimilarName: "--with-invited"})
	for _, want := range []string{
		"`secgossip invite --hosts 2 'y;id'`", "Find the name with `secgossip pki list`",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want it to contain %q", out.String(), want)
		}
	}
}

func TestHostOfViaReceivesARevocationOnlyIfNoOtherAgentAnswers(t *testing.T) {
	r := &rootRevocation{viaNode: "a", revokeCommand: &revokeCommand{
		e: &cli.Env{Stderr: io.Discard}, via: "root@a", req: &secgossipv1.RevokeRequest{Verb: "evict", Name: "b"},
	}}
	got := r.orderAgents([]homedir.Agent{{Node: "a"}, {Node: "b"}, {Node: "c"}})
	if want := []homedir.Agent{{Node: "c"}, {Node: "a"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
