package runner

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/enroll"
	"github.com/secgossip/secgossip/internal/issuer"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// ask sends a request and returns the issuer's reply. It stores any Invitations message before the reply in
// guests.
func (h *fakeNetwork) ask(t *testing.T, m link.Message, guests *[]link.Invitation) *link.IssuerReply {
	t.Helper()
	check(t, h.Send(m))
	for {
		answer, err := h.Receive()
		check(t, err)
		switch answer := answer.(type) {
		case *link.Invitations:
			*guests = answer.All
		case *link.IssuerReply:
			return answer
		}
	}
}

// Threat L12: a compromised network process of a keeper can forward signed requests, but cannot obtain any
// other certificate.
func TestRunnerIssuesOnlyWhatAClientAndTheHostHaveSigned(t *testing.T) {
	h := newFakeNetwork(t)
	operator, token := h.operator(t)
	cluster := operator.Trust.Cluster()
	invitation := enroll.New(cluster, time.Now().Add(enroll.Life))
	keys := invitation.Keys()
	order := rpcauth.Invitation{
		Kind: pki.KindNode, Name: "web-2", Ends: invitation.Ends, Knock: keys.PreambleKey, Keeper: keys.KeeperKey, Host: keys.HostKey,
	}
	raw, err := rpcauth.SignInvitation(operator.Key, token, cluster, order)
	check(t, err)
	own, err := keyring.NewSigningKey()
	check(t, err)
	defer own.Destroy()
	forged, err := rpcauth.SignInvitation(operator.Key, token, [32]byte{1}, order)
	check(t, err)

	var guests []link.Invitation
	if answer := h.ask(t, &link.Invite{RequestID: 1, Raw: forged}, &guests); answer.RequestID != 1 || answer.Problem == "" || len(guests) > 0 {
		t.Errorf("an invitation for another cluster: got %+v, %+v", answer, guests)
	}
	if answer := h.ask(t, &link.Invite{RequestID: 2, Raw: raw}, &guests); answer.RequestID != 2 || answer.Problem != "" || len(guests) != 1 || guests[0].Name != "web-2" {
		t.Fatalf("got %+v, %+v", answer, guests)
	}
	// The parts of the invitation that the network process receives are not enough to sign a request.
	told := guests[0]
	stolen := enroll.Invitation{Root: invitation.Root, Secret: [16]byte(told.PreambleKey[:16])}.Keys()
	want := enroll.KeyRequest{SigningKey: own, Agreement: [32]byte{9}}
	request, err := stolen.Sign(want, [32]byte{}, cluster)
	check(t, err)
	if answer := h.ask(t, &link.Enroll{RequestID: 3, Raw: request}, &guests); answer.Problem == "" || len(answer.Answer) > 0 {
		t.Errorf("a certificate without the invitation: got %+v", answer)
	}
	request, err = keys.Sign(want, [32]byte{}, cluster)
	check(t, err)
	answer := h.ask(t, &link.Enroll{RequestID: 4, Raw: request}, &guests)
	granted, err := enroll.ParseAnswer(answer.Answer)
	check(t, err)
	if granted.Refusal != enroll.Granted || len(granted.Credential) == 0 {
		t.Errorf("got %+v", granted)
	}
	check(t, h.Send(new(link.ExitStatus)))
	check(t, <-h.serveResult)
}

func TestReloadOpensTheIssuingKeyOfANewKeeper(t *testing.T) {
	at := newHomeCreatedAt(t, time.Now())
	key := filepath.Join(string(at), "node", "issuer.key.age")
	check(t, os.Rename(key, key+".away"))
	h := newFakeNetworkAt(t, at)
	if answer := h.ask(t, &link.EnrollmentList{RequestID: 1}, nil); answer.Problem == "" {
		t.Fatalf("without an issuing key: got %+v, want a problem", answer)
	}
	check(t, os.Rename(key+".away", key))
	check(t, h.Send(&link.ReloadRequest{RequestID: 2}))
	for isReloaded := false; !isReloaded; {
		m, err := h.Receive()
		check(t, err)
		switch m := m.(type) {
		case *link.CheckReload:
			check(t, h.Send(&link.CheckResult{Number: m.Number}))
		case *link.ApplyReload:
			check(t, h.Send(&link.ApplyResult{Number: m.Number}))
		case *link.ReloadResult:
			isReloaded = true
		}
	}
	if answer := h.ask(t, &link.EnrollmentList{RequestID: 3}, nil); answer.Problem != "" {
		t.Errorf("after the reload: got the problem %q, want an answer", answer.Problem)
	}
}

// A flood of requests must not block events or the stop of the agent.
func TestIssuerWithAFullQueueRefusesRequests(t *testing.T) {
	ours, theirs := net.Pipe()
	runner, network := link.New(ours, link.Runner), link.New(theirs, link.Network)
	i := &issuerService{requests: make(chan link.Message, 1)} // no worker reads this queue
	i.issuer.Store(new(issuer.Issuer))
	for ask := range uint64(2) {
		check(t, i.queueRequest(runner, ask, &link.Renew{RequestID: ask}))
	}
	m, err := network.Receive()
	check(t, err)
	if answer, ok := m.(*link.IssuerReply); !ok || answer.RequestID != 1 || answer.Problem == "" {
		t.Errorf("got %+v, want a problem with the second request", m)
	}
	check(t, runner.Close())
	check(t, network.Close())
}

// An attacker with the key of an expired certificate can request renewals without limit. That must not fill
// the log or the memory.
func TestRepeatedRenewalOfAnExpiredNodeIsLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		i := &issuerService{logger: slog.New(slog.NewTextHandler(&log, nil)), loggedAt: make(map[string]time.Time)}
		for second := range 3 * 60 {
			i.logExpiredRenewal("web-1", time.Now(), "revoked")
			i.logExpiredRenewal(fmt.Sprint("gone-", second), time.Now(), "revoked")
			time.Sleep(time.Second)
		}
		if got := strings.Count(log.String(), "node=web-1"); got != 3 {
			t.Errorf("%d lines about one node in 3 minutes, want 3", got)
		}
		if len(i.loggedAt) > 61 {
			t.Errorf("%d nodes are remembered, want those of a minute", len(i.loggedAt))
		}
	})
}
