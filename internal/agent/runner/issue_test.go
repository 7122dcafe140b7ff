package runner

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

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

	if _, err := callRunner(t, h, &link.Invite{Raw: forged}); err == nil || len(h.invitations.Load().All) > 0 {
		t.Errorf("an invitation for another cluster: got %v and %+v, want an error", err, h.invitations.Load())
	}
	mustCall(t, h, &link.Invite{Raw: raw})
	guests := h.invitations.Load().All
	if len(guests) != 1 || guests[0].Name != "web-2" {
		t.Fatalf("got %+v, want the invitation of web-2", guests)
	}
	// The parts of the invitation that the network process receives are not enough to sign a request.
	told := guests[0]
	stolen := enroll.Invitation{Root: invitation.Root, Secret: [16]byte(told.PreambleKey[:16])}.Keys()
	want := enroll.KeyRequest{SigningKey: own, Agreement: [32]byte{9}}
	request, err := stolen.Sign(want, [32]byte{}, cluster)
	check(t, err)
	if answer, err := callRunner(t, h, &link.Enroll{Raw: request}); err == nil || len(answer) > 0 {
		t.Errorf("without the invitation: got %x and %v, want an error", answer, err)
	}
	request, err = keys.Sign(want, [32]byte{}, cluster)
	check(t, err)
	granted, err := enroll.ParseAnswer(mustCall(t, h, &link.Enroll{Raw: request}))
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
	if _, err := callRunner(t, h, new(link.EnrollmentList)); err == nil {
		t.Fatal("without an issuing key: got a list, want an error")
	}
	check(t, os.Rename(key+".away", key))
	check(t, h.Send(new(link.ReadyNotice)))
	mustCall(t, h, new(link.ReloadRequest))
	mustCall(t, h, new(link.EnrollmentList))
}

// blockedWriter is a log that blocks until its channel is closed.
type blockedWriter <-chan struct{}

func (w blockedWriter) Write(line []byte) (int, error) { <-w; return len(line), nil }

// A flood of requests must not block events or the stop of the agent.
func TestIssuerWithAFullQueueRefusesRequests(t *testing.T) {
	h, release := newFakeNetwork(t), make(chan struct{})
	h.runner.issuer.logger = slog.New(slog.NewTextHandler(blockedWriter(release), nil)) // the issuer logs each invalid request
	wantRefusalsAbove(t, h, maxIssuerCalls, new(link.Enroll), release)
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
