package service

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// testEnrollments builds an enrollment list whose entries are one hour apart.
type testEnrollments struct {
	trust *pki.Trust
	now   time.Time
	list  enrollments.List
}

func newTestEnrollments(t *testing.T) *testEnrollments {
	t.Helper()
	return &testEnrollments{trust: newTestClients(t).trust, now: time.Now()}
}

func keyOf(name string) (key [32]byte) { return [32]byte(bytes.Repeat([]byte(name+" "), 32)) }

// enroll adds a client with the given grant, or a node if grant is "node".
func (b *testEnrollments) enroll(grant, name, by string) {
	b.now = b.now.Add(time.Hour)
	one := enrollments.Enrollment{
		Kind: pki.KindClient, Name: pki.Name(strings.TrimSuffix(name, "'")), Key: keyOf(name),
		FirstBegin: b.now.Unix(), Begin: b.now.Unix(), End: b.now.Add(pki.ClientLife).Unix(),
	}
	if grant == "node" {
		one.Kind = pki.KindNode
	} else {
		one.Grants = []rpcauth.Grant{rpcauth.Grant(grant)}
	}
	if by != "" {
		key := keyOf(by)
		one.Inviter, one.InviterKey = pki.Name(strings.TrimSuffix(by, "'")), key[:]
	}
	b.list = b.list.Merge(one)
}

// newRevocation returns a revocation request from the client "operator".
func (b *testEnrollments) newRevocation(verb secgossip.Verb, name string) *revocationRequest {
	key := keyOf("operator")
	return &revocationRequest{
		verb: verb, name: name, enrollments: b.list, trust: b.trust, now: b.now.Add(time.Hour),
		work:   context.Background(),
		caller: &rpcauth.Principal{Name: "operator", Key: key[:], Token: &rpcauth.Token{Subject: "operator", Key: key[:]}},
	}
}

// formatRequests formats each request as "kind:name:key", where key is the name that was passed to keyOf.
func formatRequests(requests []secgossip.RevocationRequest) string {
	var all []string
	for _, request := range requests {
		kind, key := pki.KindNode, ""
		if request.Client {
			kind = pki.KindClient
		}
		if request.Key != ([32]byte{}) {
			key, _, _ = strings.Cut(string(request.Key[:]), " ")
		}
		all = append(all, fmt.Sprintf("%s:%s:%s", kind, request.Name, key))
	}
	return strings.Join(all, " ")
}

func TestRevokedNameResolvesToNodesAndClients(t *testing.T) {
	b := newTestEnrollments(t)
	b.enroll("admin", "operator", "")
	b.enroll("admin", "alice", "operator")
	b.enroll("node", "web-2", "alice")
	b.enroll("members:read", "web-2", "alice")
	b.enroll("node", "never-started", "alice")
	b.enroll("monitor", "ended", "alice")
	b.list = b.list.Merge(enrollments.Enrollment{Kind: pki.KindNode, Name: "ended", Key: keyOf("host"), FirstBegin: 1, Begin: 1, End: 2})
	revoked := []secgossip.Revocation{
		{Verb: secgossip.VerbBan, Name: "old"}, {Verb: secgossip.VerbBan, Client: true, Name: "alice"}, {Verb: secgossip.VerbEvict, Client: true, Name: "former"},
		{Verb: secgossip.VerbEvict, Name: "stolen", Key: keyOf("stolen")},
	}
	for _, test := range []struct {
		verb    secgossip.Verb
		name    string
		kind    pki.Kind
		nodeKey [32]byte
		want    string
		unknown bool
	}{
		{verb: "evict", name: "alice", want: "client:alice:alice"},
		{verb: "ban", name: "alice", want: "client:alice:alice"},
		{verb: "evict", name: "web-2", nodeKey: keyOf("web-2"), want: "node:web-2: client:web-2:web-2"},
		{verb: "evict", name: "web-2", nodeKey: keyOf("reinstalled"), want: "node:web-2: node:web-2:web-2 client:web-2:web-2"},
		{verb: "evict", name: "web-2", kind: pki.KindNode, nodeKey: keyOf("web-2"), want: "node:web-2:"},
		{verb: "evict", name: "web-2", kind: pki.KindClient, nodeKey: keyOf("web-2"), want: "client:web-2:web-2"},
		{verb: "evict", name: "never-started", want: "node:never-started:never-started"},
		{verb: "evict", name: "nobody", want: "node:nobody: client:nobody:", unknown: true},
		{verb: "evict", name: "nobody", kind: pki.KindClient, want: "client:nobody:", unknown: true},
		{verb: "evict", name: "former", want: "client:former:", unknown: true}, // a repeated typing error
		{verb: "evict", name: "stolen", want: "node:stolen:"},
		{verb: "evict", name: "ended", want: "client:ended:ended"}, // the node with that name has expired
		{verb: "evict", name: "token.0a", want: "client:token.0a:"},
		{verb: "unban", name: "alice", want: "client:alice:"},
		{verb: "unban", name: "old", want: "node:old:"},
	} {
		r := b.newRevocation(test.verb, test.name)
		r.nodeKey = test.nodeKey
		r.chooseIdentity(test.kind, test.nodeKey != [32]byte{}, false, revoked)
		if got := formatRequests(r.buildRequests()); got != test.want || r.isUnknown != test.unknown {
			t.Errorf("%s %s %s: got %q, want %q; unknown: %t", test.verb, test.kind, test.name, got, test.want, r.isUnknown)
		}
	}
	itself := b.newRevocation("evict", "operator")
	itself.chooseIdentity(anyKind, false, false, nil)
	if !itself.isCallerExempt || itself.isNode || itself.isClient {
		t.Errorf("the caller itself: %+v", itself)
	}
}

// Revoking a client also revokes its invitees. It spares the caller, and identities that received an
// invitee's name later.
func TestInviteesAreRevokedWithTheirClient(t *testing.T) {
	b := newTestEnrollments(t)
	b.enroll("admin", "alice", "")
	b.enroll("admin", "operator", "alice")
	b.enroll("node", "web-1", "operator")
	b.enroll("admin", "backdoor", "alice")
	b.enroll("node", "web-2", "backdoor")
	b.enroll("event:deploy", "ci", "")
	b.enroll("node", "web-2'", "operator")
	r := b.newRevocation("evict", "alice")
	r.chooseIdentity(anyKind, false, false, nil)
	r.withInvited = true
	requests := r.buildInviteeEvictions()
	// Another valid host is called web-2, so that request names only the key.
	if got, want := formatRequests(requests), "client:backdoor:backdoor node:key.7765622d32207765:web-2"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, one := range b.list {
		if one.Key == keyOf("web-2'") && !one.IssuedBefore().After(requests[1].Before) {
			t.Errorf("the web-2 of today was issued before %s", requests[1].Before)
		}
	}
	signed := b.now.Add(pki.Backdate)
	r.enrollments = r.enrollments.Merge(unlistedHosts(r.enrollments, []secgossip.Member{
		{Name: "web-1", Key: keyOf("web-1"), Signed: signed, Until: signed.Add(time.Hour)}, {Name: "keeper", Key: keyOf("k"), Keeper: true, Signed: signed},
		{Name: "older", Key: keyOf("older"), Signed: signed, Until: signed.Add(time.Hour)}, {Name: "evicted", Key: keyOf("e"), Status: secgossip.StatusEvicted},
	})...)
	var unrecorded []string
	for _, one := range r.possibleInvitees() {
		unrecorded = append(unrecorded, string(one.Name))
	}
	if got := strings.Join(unrecorded, " "); got != "older ci" {
		t.Errorf("who has let in these is not known: %q", got)
	}
	if r := b.newRevocation("evict", "ci"); len(r.possibleInvitees()) > 0 || r.mayInvite() {
		t.Error("a client that cannot invite may have let somebody in")
	}
}
