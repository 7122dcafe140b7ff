package scale

import (
	"crypto/ed25519"
	"sync/atomic"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// stubRevocations holds the revocations that one stub has received. Only the first stub verifies them.
type stubRevocations struct {
	stub   *stub
	digest atomic.Pointer[[32]byte] // nil before the first revocation
}

func (r *stubRevocations) Digest() (digest [32]byte) {
	if known := r.digest.Load(); known != nil {
		return *known
	}
	return r.stub.emptyDigest
}

func (r *stubRevocations) Learn(items [][]byte) {
	if len(items) > 0 {
		r.stub.crowd.revocations.Learn(items)
		r.catchUp()
	}
}

// catchUp adopts the revocations of the crowd, and gossips them if they are new to this stub.
func (r *stubRevocations) catchUp() {
	digest := r.stub.crowd.revocations.Digest()
	if before := r.digest.Swap(&digest); before == nil || *before != digest {
		r.stub.gossip(gossipRounds, func(to *stub) { to.knownRevocations.catchUp() })
	}
}

func (r *stubRevocations) confirm(from *guard.Peer, _ wire.PacketType, payload []byte) error {
	request, err := wire.ParseConfirmRequest(payload)
	if err == nil && r.Digest() == r.stub.crowd.revocations.Digest() {
		_ = r.stub.transport.Send(from, wire.PacketConfirmation, request.Nonce[:])
	}
	return err
}

func (*stubRevocations) LearnTrustLists([][]byte)                                  {}
func (*stubRevocations) Revocations() [][]byte                                     { return nil }
func (*stubRevocations) RevocationsOf(pki.Name, ed25519.PublicKey) (_, _ [][]byte) { return nil, nil }
