package runner

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/rpcauth"
)

// Threat K29: a stolen keeper writes each field of a value, and supplies its request.
func TestKeeperCannotChangeTheRequestOfAValue(t *testing.T) {
	c, key := newCluster(t, "demo"), keyOf("alice")
	public, cluster := key.Public().(ed25519.PublicKey), c.trust.Cluster()
	_, token, err := rpcauth.Mint(c.root, rpcauth.TokenRequest{
		Subject: "alice", Key: public, Grants: []rpcauth.Grant{"event:de*"},
	}, today)
	check(t, err)
	sign := func(name string) []byte {
		return must(t)(rpcauth.SignValue(key, token, rpcauth.ValueRequest{
			Cluster: cluster, Name: name, Text: []byte("good"), Above: uint64(today.Add(time.Hour).UnixMilli()),
		}, today))
	}
	attach := func(name, text string, request []byte) *handler.Event {
		id := sha256.Sum256(request)
		value := handler.Event{Name: name, Payload: []byte(text), EventID: hex.EncodeToString(id[:16]), Principal: "x"}
		return attachRequest(value, &link.Values{Requests: [][]byte{sign("decoy"), request}}, cluster).Request
	}
	genuine, wantNumber := sign("deploy"), uint64(today.Add(4*time.Minute).UnixMilli())
	if got := attach("deploy", "good", genuine); got == nil || got.ClientKey != [32]byte(public) ||
		got.Principal != "alice" || got.LTime != wantNumber {
		t.Errorf("got %+v, want the request of alice with the number %d", got, wantNumber)
	}
	for forgery, got := range map[string]*handler.Event{
		"another name":      attach("destroy", "good", genuine),
		"another text":      attach("deploy", "evil", genuine),
		"a changed request": attach("deploy", "evil", bytes.Replace(genuine, []byte("good"), []byte("evil"), 1)),
		"an event":          attach("deploy", "v1", c.event(t, c.root, "alice", "event:deploy", nil, today)),
		"no grant":          attach("reboot", "good", sign("reboot")),
	} {
		if got != nil {
			t.Errorf("%s: got %+v, want no request", forgery, got)
		}
	}
}
