package runner

import (
	"crypto/ed25519"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/identity/enroll"
)

// Threat L12.
func TestNetworkProcessCannotOverwriteTheTokenOfTheHome(t *testing.T) {
	at := newHomeCreatedAt(t, time.Now().Add(-70*24*time.Hour)) // old enough that its client is due for renewal
	path := filepath.Join(string(at), "client", "token")
	before := must(t)(os.ReadFile(path))
	h := newFakeNetworkAt(t, at)
	request, err := enroll.ParseRenewal(mustCall(t, h, new(link.RenewClient)))
	check(t, err)
	request.Token[len(request.Token)-ed25519.SignatureSize]++
	answer := enroll.Answer{Chain: [][]byte{request.Certificate, request.Issuer}, Token: request.Token}
	_, err = callRunner(t, h, &link.StoreClient{Answer: must(t)(answer.Append(nil))})
	if after := must(t)(os.ReadFile(path)); string(after) != string(before) {
		t.Error("the runner has written the forged token, want the former token")
	}
	if err == nil || !strings.Contains(err.Error(), "the renewed token") {
		t.Errorf("got %v, want a refusal of the renewed token", err)
	}
}
