package issuer

import (
	"crypto/ed25519"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// sharedInvitation returns an invitation for several hosts that lasts a week.
func (l *lab) sharedInvitation(hosts int) rpcauth.Invitation {
	return rpcauth.Invitation{Kind: pki.KindNode, Hosts: hosts, Names: "web-*", Ends: l.now.Add(7 * 24 * time.Hour)}
}

// requestAs returns the enrollment request of a host with new keys and this name.
func (l *lab) requestAs(keys enroll.Keys, name pki.Name) []byte {
	l.t.Helper()
	return l.signKeyRequest(keys, enroll.KeyRequest{SigningKey: newKey(l.t), Agreement: [32]byte{9}, Name: name})
}

func (l *lab) enroll(i *Issuer, request []byte, inUse string) *enroll.Answer {
	l.t.Helper()
	answer, err := i.Enroll(request, inUse)
	if answer == nil {
		l.t.Fatal(err)
	}
	return answer
}

func TestInvitationForSeveralHostsCountsThemExactly(t *testing.T) {
	const hosts = 5
	l := newLab(t, "enroll:mint")
	i := l.start()
	keys := l.invite(i, l.sharedInvitation(hosts))
	var requests [][]byte
	for n := range 3 * hosts {
		requests = append(requests, l.requestAs(keys, pki.Name(fmt.Sprintf("web-%d", n))))
	}
	var granted, full atomic.Int32
	var wait sync.WaitGroup
	for _, request := range requests {
		wait.Go(func() {
			switch answer, _ := i.Enroll(request, ""); answer.Refusal {
			case enroll.Granted:
				granted.Add(1)
			case enroll.Full:
				full.Add(1)
			}
		})
	}
	wait.Wait()
	if granted.Load() != hosts || full.Load() != 2*hosts {
		t.Errorf("%d hosts were served and %d refused, want %d and %d", granted.Load(), full.Load(), hosts, 2*hosts)
	}
	// The count survives a restart, and a host whose answer was lost can ask again.
	i = l.start()
	granted.Store(0)
	for _, request := range requests {
		if l.enroll(i, request, "").Refusal == enroll.Granted {
			granted.Add(1)
		}
	}
	if granted.Load() != hosts {
		t.Errorf("after a restart the same %d hosts are served again, and it were %d", hosts, granted.Load())
	}
	if invitations := i.OpenInvitations(); len(invitations) != 1 || invitations[0].UseCount != hosts || invitations[0].Hosts != hosts || invitations[0].Name != "web-*" || invitations[0].Inviter != "operator" {
		t.Errorf("listed as %+v", invitations)
	}
}

func TestSharedInvitationReplacesNoHost(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	keys := l.invite(i, l.sharedInvitation(9))
	if invitations := i.OpenInvitations(); invitations[0].MayReplace {
		t.Error("its hosts may replace one that is away")
	}
	first := l.enroll(i, l.requestAs(keys, "web-1"), "")
	if c := l.credentialOf(first); c.Name != "web-1" || len(c.Roles) > 0 {
		t.Errorf("got %s with roles %v", c.Name, c.Roles)
	}
	for name, want := range map[pki.Name]enroll.Refusal{"web-1": enroll.Taken, "db-1": enroll.NameMismatch, "": enroll.NameMismatch} {
		if got := l.enroll(i, l.requestAs(keys, name), ""); got.Refusal != want {
			t.Errorf("%q: got refusal %d (%s), want %d", name, got.Refusal, got.Detail, want)
		}
	}
	if got := l.enroll(i, l.requestAs(keys, "web-2"), "web-2 is a keeper"); got.Refusal != enroll.Taken {
		t.Errorf("a known host was replaced: %+v", got)
	}
	// The first host with a name may have used another invitation, and may not have started yet.
	l.enroll(i, l.request(l.invite(i, rpcauth.Invitation{Kind: pki.KindNode, Name: "web-3"})), "")
	if got := l.enroll(i, l.requestAs(keys, "web-3"), ""); got.Refusal != enroll.Taken {
		t.Errorf("a host that has not started was replaced: %+v", got)
	}
	// A long-lived invitation does not replace a host either.
	lasting := rpcauth.Invitation{Kind: pki.KindNode, Name: "web-4", Ends: l.now.Add(time.Hour)}
	l.invite(i, lasting)
	for _, open := range i.OpenInvitations() {
		if open.Name == "web-4" && open.MayReplace {
			t.Error("a host with an invitation for an hour may replace one that is away")
		}
	}
}

// An evicted host still has the invitation.
func TestSharedInvitationEndsByEvictionRevocationOrExpiry(t *testing.T) {
	revoke := func(l *lab, revoked pki.Name) {
		l.authority.Trust().SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool { return name == revoked })
	}
	for what, end := range map[string]func(*lab, enroll.Keys){
		"a host of it was evicted": func(l *lab, _ enroll.Keys) { revoke(l, "web-1") },
		"it was closed":            func(l *lab, keys enroll.Keys) { revoke(l, rpcauth.InvitationName(keys.HostKey)) },
		"its client was evicted":   func(l *lab, _ enroll.Keys) { revoke(l, "operator") },
		"its time is over":         func(l *lab, _ enroll.Keys) { l.now = l.now.Add(7 * 24 * time.Hour) },
	} {
		l := newLab(t, "enroll:mint")
		i := l.start()
		keys := l.invite(i, l.sharedInvitation(9))
		first, second := l.requestAs(keys, "web-1"), l.requestAs(keys, "web-2")
		if got := l.enroll(i, first, ""); got.Refusal != enroll.Granted {
			t.Fatalf("got %+v", got)
		}
		end(l, keys)
		for _, request := range [][]byte{first, second} {
			if got := l.enroll(i, request, ""); got.Refusal != enroll.Ended {
				t.Errorf("%s: got refusal %d (%s)", what, got.Refusal, got.Detail)
			}
		}
	}
}

func TestListShowsWhoseRevocationHasClosedAnInvitation(t *testing.T) {
	for revoked, want := range map[pki.Name][2]pki.Name{
		"web-1": {"web-1", ""}, "operator": {"operator", "operator"}, "db-1": {"", "db-1"}, "web-7": {},
	} {
		l := newLab(t, "enroll:mint")
		i := l.start()
		l.enroll(i, l.requestAs(l.invite(i, l.sharedInvitation(9)), "web-1"), "")
		l.invite(i, rpcauth.Invitation{Kind: pki.KindNode, Name: "db-1"})
		l.authority.Trust().SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
			return name == revoked
		})
		listed := i.OpenInvitations()
		if got := [2]pki.Name{listed[0].Closure.Subject, listed[1].Closure.Subject}; got != want {
			t.Errorf("after the revocation of %s, the invitations are closed by %q, want %q", revoked, got, want)
		}
	}
}

func TestSharedInvitationNeverGivesOutANameTwice(t *testing.T) {
	l := newLab(t, "enroll:mint")
	i := l.start()
	keys := l.invite(i, l.sharedInvitation(9))
	l.enroll(i, l.requestAs(keys, "web-1"), "")
	l.now = l.now.Add(2 * 24 * time.Hour)
	if got := l.enroll(i, l.requestAs(keys, "web-1"), ""); got.Refusal != enroll.Taken {
		t.Errorf("a second host called web-1 got refusal %d (%s), want %d", got.Refusal, got.Detail, enroll.Taken)
	}
}

func TestOnlyNodesShareAnInvitation(t *testing.T) {
	l := newLab(t, "admin")
	for what, order := range map[string]rpcauth.Invitation{
		"clients":        {Kind: pki.KindClient, Hosts: 2, Names: "*", Grants: []rpcauth.Grant{"monitor"}},
		"too many hosts": {Kind: pki.KindNode, Hosts: rpcauth.MaxHosts + 1, Names: "*"},
		"no pattern":     {Kind: pki.KindNode, Hosts: 2},
		"a name too":     {Kind: pki.KindNode, Hosts: 2, Names: "*", Name: "web-1"},
	} {
		order.Ends = l.now.Add(time.Minute)
		keys := enroll.New(l.authority.Trust().Cluster(), order.Ends).Keys()
		order.Knock, order.Keeper, order.Host = keys.PreambleKey, keys.KeeperKey, keys.HostKey
		if _, err := rpcauth.SignInvitation(l.key, l.token, l.authority.Trust().Cluster(), order); err == nil {
			t.Errorf("%s: signed", what)
		}
	}
}
