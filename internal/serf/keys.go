package serf

import (
	"context"
	"errors"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/secgossip"
)

// Keys is Serf's response to a key operation.
type Keys struct {
	Messages map[string]string
	Keys     map[string]int // number of nodes per key fingerprint; keys are never returned
	NumNodes int
	NumErr   int
	NumResp  int
}

// ErrKeyChangeRefused is returned if a caller tries to install, use or remove a gossip key.
var ErrKeyChangeRefused = errors.New(
	"gossip keys are made by keepers, and never typed; `secgossip keys rotate` replaces the key")

// Keys lists the gossip keys of the cluster.
func (a Agent) Keys(ctx context.Context) (Keys, error) {
	keys := Keys{Messages: make(map[string]string), Keys: make(map[string]int)}
	answer, err := rpc.CallWithTimeout(ctx, a.timeout, a.client.ListKeys, new(secgossipv1.ListKeysRequest))
	for _, epoch := range answer.GetEpochs() {
		keys.Keys[epoch.GetFingerprint()] = int(epoch.GetHeldBy())
	}
	for _, node := range answer.GetNodes() {
		if toSerfStatus(node.GetStatus()) == string(secgossip.StatusAlive) {
			keys.NumNodes++
		}
	}
	keys.NumResp = keys.NumNodes
	return keys, err
}
