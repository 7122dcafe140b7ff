package rpc

import (
	"crypto/ed25519"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// BuildTables builds the tables that libraries would otherwise build during the first call by TLS. That takes about 2
// ms. A process that has just started calls it in a goroutine, so that another processor does this work.
func BuildTables() {
	ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)) // the key is discarded
	secgossipv1.File_secgossip_v1_agent_proto.Services().Get(0).Methods()
}
