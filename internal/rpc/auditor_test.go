package rpc

import (
	"crypto/ed25519"
	"errors"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

// auditorGrants are the grants of an auditor who also runs `audit verify`.
var auditorGrants = []rpcauth.Grant{"audit:read", "keys:read", "members:read", "query:_witness"}

// Only two admitted calls have Mutates. RenewClient renews the caller's own token, and AskQuery has the next test.
func TestGateAdmitsAnAuditorOnlyToCallsThatRead(t *testing.T) {
	a := startAgent(t)
	for _, test := range []struct {
		grants        []rpcauth.Grant
		reads, others string
	}{
		{[]rpcauth.Grant{"audit:read"}, "FetchTrust ListAuditRecords ListEnrollments", "RenewClient"},
		{auditorGrants, "EstimateRoundTrip FetchTrust GetInfo ListAuditRecords ListEnrollments ListKeys ListMembers " +
			"ListProblems ListRevocations PrepareQuery ProbeMembers", "AskQuery RenewClient"},
	} {
		config, token := a.credentials(t, "eve", test.grants...)
		config.NextProtos = []string{"h2"}
		transport := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}
		defer transport.CloseIdleConnections()
		admitted := make(map[bool][]string)
		for procedure, rule := range Rules() {
			url := "https://" + a.addr + procedure
			req := must(http.NewRequestWithContext(t.Context(), "POST", url, strings.NewReader("{}")))
			req.Header.Set("Content-Type", "application/json")
			req.Header.Set("Authorization", "Bearer "+token)
			answer := must(transport.RoundTrip(req))
			answer.Body.Close()
			if answer.StatusCode != http.StatusForbidden {
				admitted[rule.Mutates] = append(admitted[rule.Mutates], path.Base(procedure))
			}
		}
		for mutates, want := range map[bool]string{false: test.reads, true: test.others} {
			if got := strings.Join(slices.Sorted(slices.Values(admitted[mutates])), " "); got != want {
				t.Errorf("%q, Mutates %v: admitted to %s, want %s", test.grants, mutates, got, want)
			}
		}
	}
}

func TestAuditorMayAskOnlyForWitnesses(t *testing.T) {
	a, key := newAgent(), testKey("eve")
	order := rpcauth.TokenRequest{Subject: "eve", Key: key.Public().(ed25519.PublicKey), Grants: auditorGrants}
	text, _, err := rpcauth.Mint(a.root, order, start)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]error{
		rpcauth.WitnessQuery: nil, "load": rpcauth.ErrGrant, rpcauth.RunsQuery: rpcauth.ErrGrant,
		rpcauth.WaitQuery: rpcauth.ErrGrant, rpcauth.ReportQuery: rpcauth.ErrGrant,
		rpcauth.RootQuery: rpcauth.ErrGrant,
	} {
		raw, _, err := rpcauth.SignQuery(key, must(rpcauth.ParseTokenText(text)), rpcauth.QueryRequest{
			Cluster: a.trust.Cluster(), Name: name, Payload: []byte("web-1"), Timeout: time.Second, Origin: "web-1",
		}, start)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := rpcauth.NewVerifier(a.trust).VerifyQuery(raw, start); !errors.Is(err, want) {
			t.Errorf("query %s: got %v, want %v", name, err, want)
		}
	}
}
